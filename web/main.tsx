import './parts/theme.css';
import './parts/base.css';
import { render } from 'preact';
import { App } from './app.tsx';
import { watchCluster } from './client/watch.ts';

addEventListener('keydown', (event) => {
  // The timeline has its search in a shadow root.
  const root = document.querySelector('.time-view')?.shadowRoot ?? document;
  const search = root.querySelector<HTMLElement>('input[type=search]');
  const isTyping = (event.target as Element).closest('input, select, textarea, dialog') !== null;
  if (event.key !== '/' || event.defaultPrevented || isTyping || search === null) return;
  event.preventDefault();
  search.focus();
});

watchCluster();
render(<App />, document.body);
