import './what-if.css';
import type { ComponentType } from 'preact';
import { address, linkTo, setQuery } from '../client/address.ts';
import type { Change } from '../client/answers.ts';
import { isCurrent } from '../client/connection.ts';
import { nodes } from '../client/nodes.ts';
import { sites as remoteSites } from '../client/sites.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Choice } from '../parts/fields.tsx';
import { Tabs } from '../parts/marks.tsx';
import { PlanView } from './plan-view.tsx';

interface Question {
  title: string;
  Form: ComponentType;
  /** The change that the address describes; undefined while something is missing. */
  changeOf(query: Record<string, string>): Change | undefined;
}

const members = () => nodes.value?.filter(({ membership }) => membership === 'alive') ?? [];

function NodeChoice() {
  // An address may give the node by its name.
  const { node } = address.value.query;
  const options = members().map(({ id, name }) => [name === node ? name : id, name] as const);
  return <Choice name="node" label="Node" none="Choose a node" options={options} />;
}

function SiteChoice() {
  const sites = [...new Set(members().map(({ site }) => site))].sort();
  return <Choice name="site" label="Site" none="Choose a site" options={sites.map((site) => [site, site])} />;
}

function RemoteSiteChoice() {
  const options = (remoteSites.value ?? []).map(({ site }) => [site, site] as const);
  return <Choice name="remote" label="Remote site" none="Choose a remote site" options={options} />;
}

/** Suggestions only: a cluster may have strategies of its own. */
const strategies = ['least_loaded', 'round_robin', 'capability_match', 'resource_optimal', 'affinity_based'];

/** A field whose value stands in the address, so that the form and the plan below it never differ. */
function Field({
  label,
  name,
  ...input
}: {
  label: string;
  name: string;
  placeholder: string;
  list?: string;
  inputMode?: 'numeric';
}) {
  return (
    <label class="field">
      <span>{label}</span>
      <input
        type="text"
        {...input}
        name={name}
        autocomplete="off"
        value={address.value.query[name] ?? ''}
        onInput={({ currentTarget }) => setQuery({ [name]: currentTarget.value })}
      />
    </label>
  );
}

function DeployForm() {
  const types = useAnswer<{ types: { type: string }[] }>('/types').value?.types ?? [];
  return (
    <div class="row deploy-form">
      <Field label="Type" name="type" list="types" placeholder="choose one" />
      <Field label="Agents" name="count" inputMode="numeric" placeholder="1" />
      <Field label="Strategy" name="strategy" list="strategies" placeholder="least_loaded" />
      <Field label="Capabilities" name="needs" placeholder="none" />
      <datalist id="types">
        {types.map((each) => (
          <option key={each.type} value={each.type} />
        ))}
      </datalist>
      <datalist id="strategies">
        {strategies.map((each) => (
          <option key={each} value={each} />
        ))}
      </datalist>
    </div>
  );
}

function deploymentOf({ type, count = '1', strategy, needs = '' }: Record<string, string>): Change | undefined {
  if (!type) return undefined;
  const capabilities = needs.split(/[\s,]+/).filter(Boolean);
  const deploy = {
    agent_type: type,
    count: Number(count),
    capabilities,
    ...(strategy && { deployment_strategy: strategy }),
  };
  // The node fills in the defaults, which the schema's type takes for given.
  return { kind: 'deploy', deploy } as Change;
}

const questions = new Map<string, Question>([
  [
    'lose-node',
    {
      title: 'Lose a node',
      Form: NodeChoice,
      changeOf: ({ node }) => (node ? { kind: 'lose', nodes: [node] } : undefined),
    },
  ],
  [
    'lose-site',
    {
      title: 'Lose a site',
      Form: SiteChoice,
      changeOf: ({ site }) => (site ? { kind: 'lose', sites: [site] } : undefined),
    },
  ],
  [
    'lose-remote-site',
    {
      title: 'Lose a remote site',
      Form: RemoteSiteChoice,
      changeOf: ({ remote }) => (remote ? { kind: 'lose', remote_site: remote } : undefined),
    },
  ],
  ['drain', { title: 'Drain', Form: NodeChoice, changeOf: ({ node }) => (node ? { kind: 'drain', node } : undefined) }],
  ['deploy', { title: 'Deploy', Form: DeployForm, changeOf: deploymentOf }],
  ['rebalance', { title: 'Rebalance', Form: () => null, changeOf: () => ({ kind: 'rebalance' }) }],
]);

/** A change, and the plan for it. */
export function WhatIfView() {
  const { item = '', query } = address.value;
  const current = questions.has(item) ? item : 'lose-node';
  const { Form, changeOf } = questions.get(current) as Question;
  const change = changeOf(query);
  const isOffered = (name: string): boolean =>
    name !== 'lose-remote-site' || name === current || Boolean(remoteSites.value?.length);
  const tabs = [...questions]
    .filter(([name]) => isOffered(name))
    .map(([name, { title }]) => ({
      title,
      link: linkTo('what-if', name, query),
      isCurrent: name === current,
    }));
  return (
    <div class="stack">
      <section class="card stack" aria-label="Change">
        <Tabs label="Kinds of change" tabs={tabs} />
        <div class="row">
          <Form />
          <p class="muted">A plan changes nothing.</p>
        </div>
      </section>
      {isCurrent.value ? (
        change && <PlanView change={change} />
      ) : (
        <p class="note warn">Only a leader can make a plan, and the page reaches none.</p>
      )}
    </div>
  );
}
