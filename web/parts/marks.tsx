// Small marks that stand for a value.
import './marks.css';
import type { ComponentChildren } from 'preact';
import { lost } from '../client/connection.ts';

export type Tone = 'good' | 'warn' | 'bad' | 'plain';

/**
 * A word with a sign before it. The signs differ in shape, too, for those who do not tell colours apart. Nothing is
 * green while the page hears nothing from its node.
 */
export const Status = ({ tone, children }: { tone: Tone; children: ComponentChildren }) => (
  <span class={`status ${tone === 'good' && lost.value !== undefined ? 'plain' : tone}`}>{children}</span>
);

/** A bar beside a number that says the same. `share`: 0 to 1. */
export const Meter = ({ share, children }: { share: number; children: ComponentChildren }) => (
  <span class="meter">
    <span class="meter-bar">
      <span style={{ width: `${Math.min(1, share) * 100}%` }} />
    </span>
    <span class="meter-value">{children}</span>
  </span>
);

/** Names with their values. Those without a value are left out. */
export const Facts = ({ facts }: { facts: Record<string, ComponentChildren> }) => (
  <dl class="facts">
    {Object.entries(facts)
      .filter(([, value]) => value)
      .map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
  </dl>
);

/** One of our own texts, in which backticks enclose code. */
export const WithCode = ({ text }: { text: string }) => (
  <>{text.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))}</>
);

interface TabsProps {
  label: string;
  tabs: readonly { title: string; link: string; isCurrent: boolean }[];
}

/** Links of which one is the current one. */
export const Tabs = ({ label, tabs }: TabsProps) => (
  <nav class="tabs" aria-label={label}>
    {tabs.map(({ title, link, isCurrent }) => (
      <a key={title} href={link} aria-current={isCurrent && 'page'}>
        {title}
      </a>
    ))}
  </nav>
);
