import { computed, signal } from '@preact/signals';
import { notReady } from './nodes.ts';

/** Why the page hears nothing from its node, and when it last did; undefined while the node answers. */
export const lost = signal<{ sinceMs: number; reason: string } | undefined>(undefined);

/** Whether the page's copy of the cluster is known to be true: its node answers, and hears a leader with a majority. */
export const isCurrent = computed(() => lost.value === undefined && notReady.value === undefined);
