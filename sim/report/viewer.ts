/// <reference lib="dom" />
// Runs in the browser that shows a report page: reads the recording out of the page and draws it.
import { byId } from '../../timeline/element.ts';
import { elapsedClock } from '../../timeline/model/clock.ts';
import { Timeline } from '../../timeline/timeline.ts';
import type { RecordedEvent, Recording } from '../run/recording.ts';
import { historyOf, landmarkOf, wording } from './run-history.ts';
import { showVerdict } from './verdict.ts';

const recording = JSON.parse(byId('recording').textContent ?? '') as Recording;

showVerdict(recording);
new Timeline(byId('timeline'), historyOf(recording), {
  clock: elapsedClock,
  wording,
  keyScope: document.documentElement,
  landmark: landmarkOf(recording),
  messages: recording,
  describe(event) {
    const { step, details } = event as RecordedEvent;
    return { facts: [['step', step.toLocaleString('en')]], data: details };
  },
});
