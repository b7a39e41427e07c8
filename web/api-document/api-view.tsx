import './api-view.css';
import { useEffect, useState } from 'preact/hooks';
import { ConclaveError } from '../../sdk/client/errors.ts';
import { address } from '../client/address.ts';
import type { Answer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { matcherOf, Search } from '../parts/fields.tsx';
import { WithCode } from '../parts/marks.tsx';
import { Folded } from './folded.tsx';
import { Field, type Schema, type Schemas } from './schema.tsx';

type Content = Record<string, { schema?: Schema }>;

interface Operation {
  tags: string[];
  summary: string;
  description?: string;
  'x-role'?: string;
  'x-rights'?: string[];
  parameters: { name: string; in: string; required: boolean; description?: string; schema: Schema }[];
  requestBody?: { required: boolean; content: Content };
  responses: Record<string, { description: string; content?: Content }>;
}

interface ApiDocument {
  openapi: string;
  info: { summary: string; description: string };
  tags: { name: string }[];
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Schemas };
}

const Paragraphs = ({ text = '' }: { text?: string | undefined }) =>
  text
    .split('\n\n')
    .filter(Boolean)
    .map((part) => (
      <p key={part}>
        <WithCode text={part} />
      </p>
    ));

const Bodies = ({
  content = {},
  schemas,
  isOpen,
}: {
  content?: Content | undefined;
  schemas: Schemas;
  isOpen: boolean;
}) =>
  Object.entries(content).map(([type, { schema = { type: 'bytes' } }]) => (
    <Field key={type} name={type} schema={schema} schemas={schemas} isOpen={isOpen} />
  ));

function OperationDetails({ operation, schemas }: { operation: Operation; schemas: Schemas }) {
  const { description, parameters, requestBody, responses, 'x-role': role, 'x-rights': rights } = operation;
  const orRight = rights === undefined ? '' : `, or the right ${rights.join(' or ')}`;
  return (
    <>
      <Paragraphs text={description} />
      <p class="muted">
        {role === undefined ? 'Needs no token.' : `Needs a token with at least the role ${role}${orRight}.`}
      </p>
      {parameters.length > 0 && <h3>Parameters</h3>}
      {parameters.map(({ name, in: place, required, description: about, schema }) => (
        <Field
          key={name}
          name={name}
          schema={{ ...schema, description: `in the ${place}${about ? `: ${about}` : ''}` }}
          schemas={schemas}
          isRequired={required}
        />
      ))}
      {requestBody && <h3>Body{!requestBody.required && ', optional'}</h3>}
      <Bodies content={requestBody?.content} schemas={schemas} isOpen />
      {Object.entries(responses).map(([status, { description: meaning, content }]) => (
        <div key={status} class="stack tight">
          <h3>{status === 'default' ? 'Any other status' : `Status ${status}`}</h3>
          {status.startsWith('2') || <Paragraphs text={meaning} />}
          {/^[45]/.test(status) || <Bodies content={content} schemas={schemas} isOpen={status !== 'default'} />}
        </div>
      ))}
    </>
  );
}

function Routes({ document: { tags, paths, components } }: { document: ApiDocument }) {
  const matches = matcherOf(address.value.query.q);
  const routes = Object.entries(paths)
    .flatMap(([path, methods]) => Object.entries(methods).map(([method, operation]) => ({ method, path, operation })))
    .filter(({ method, path, operation }) => matches(`${method} ${path} ${operation.summary}`));
  if (routes.length === 0) return <p class="empty">No route matches.</p>;
  return tags.map(({ name }) => {
    const here = routes.filter(({ operation }) => operation.tags.includes(name));
    return (
      <section key={name} class="card routes" aria-label={name} hidden={here.length === 0}>
        <h2>{name}</h2>
        {here.map(({ method, path, operation }) => (
          <Folded
            key={method + path}
            summary={
              <>
                <code class="method">{method.toUpperCase()}</code> <code class="path">{path}</code>{' '}
                <span class="muted">
                  <WithCode text={operation.summary} />
                </span>
              </>
            }
          >
            <OperationDetails operation={operation} schemas={components.schemas} />
          </Folded>
        ))}
      </section>
    );
  });
}

/** The OpenAPI document of the node. */
export function ApiView() {
  const [answer, setAnswer] = useState<Answer<ApiDocument>>({});
  useEffect(() => {
    const error = new ConclaveError('unreachable', 'The node does not answer. Load the page again when it is back.');
    fetch('openapi.json')
      .then((response) => (response.ok ? response.json() : Promise.reject(error)))
      .then((value: ApiDocument) => setAnswer({ value }))
      .catch(() => setAnswer({ error }));
  }, []);
  return (
    <Answered answer={answer}>
      {(document) => (
        <div class="stack">
          <section class="card stack tight" aria-label="About the API">
            <h2>{document.info.summary}</h2>
            <Paragraphs text={document.info.description} />
            <div class="row">
              <Search label="Search routes" />
              <a href="openapi.json">OpenAPI {document.openapi} as JSON</a>
            </div>
          </section>
          <Routes document={document} />
        </div>
      )}
    </Answered>
  );
}
