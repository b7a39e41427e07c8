import { WithCode } from '../parts/marks.tsx';
import { Folded } from './folded.tsx';

/** The part of JSON Schema that the document uses. */
export interface Schema {
  $ref?: string;
  type?: string;
  description?: string;
  const?: unknown;
  default?: unknown;
  enum?: unknown[];
  anyOf?: Schema[];
  items?: Schema;
  properties?: Record<string, Schema>;
  required?: string[];
  additionalProperties?: Schema | boolean;
  minimum?: number;
  maximum?: number;
}

export type Schemas = Record<string, Schema>;

const nameOf = (reference: string): string => reference.slice(reference.lastIndexOf('/') + 1);
const codesOf = ({ anyOf = [] }: Schema): Schema[] =>
  anyOf.filter((each) => each.const !== undefined && each.description);

function typeText(schema: Schema): string {
  const { $ref, anyOf, items, additionalProperties: values, minimum, maximum } = schema;
  if ($ref !== undefined) return nameOf($ref);
  if (schema.const !== undefined) return JSON.stringify(schema.const);
  if (schema.enum !== undefined) return schema.enum.map((each) => JSON.stringify(each)).join(' | ');
  if (anyOf !== undefined) return codesOf(schema).length > 0 ? 'code' : anyOf.map(typeText).join(' | ');
  if (items !== undefined) return `list of ${typeText(items)}`;
  if (typeof values === 'object') return `map of ${typeText(values)}`;
  const range = minimum === undefined || maximum === undefined ? '' : `, ${minimum} to ${maximum}`;
  return (schema.type ?? 'any JSON') + range;
}

/** The object or the list of codes in a schema, behind references, lists and `null`. */
function innerOf(schema: Schema | undefined, schemas: Schemas): Schema | undefined {
  if (schema === undefined || schema.properties !== undefined || codesOf(schema).length > 0) return schema;
  if (schema.$ref !== undefined) return innerOf(schemas[nameOf(schema.$ref)], schemas);
  return [schema.items, ...(schema.anyOf ?? [])].map((each) => innerOf(each, schemas)).find(Boolean);
}

interface FieldProps {
  name: string;
  schema: Schema;
  schemas: Schemas;
  isRequired?: boolean | undefined;
  isOpen?: boolean;
}

/** A field with its type and meaning, and what it contains. */
export function Field({ name, schema, schemas, isRequired, isOpen }: FieldProps) {
  const inner = innerOf(schema, schemas);
  const notes = [
    typeText(schema),
    isRequired === false && 'optional',
    schema.default !== undefined && `default ${JSON.stringify(schema.default)}`,
  ];
  const line = (
    <>
      <code class="field-name">{name}</code> <span class="muted">({notes.filter(Boolean).join(', ')})</span>{' '}
      <WithCode text={schema.description ?? ''} />
    </>
  );
  if (inner === undefined) return <p class="leaf">{line}</p>;
  return (
    <Folded summary={line} isOpen={isOpen}>
      {Object.entries(inner.properties ?? {}).map(([key, each]) => (
        <Field
          key={key}
          name={key}
          schema={each}
          schemas={schemas}
          isRequired={inner.required?.includes(key) ?? false}
        />
      ))}
      {codesOf(inner).map(({ const: code, description = '' }) => (
        <p key={code} class="leaf">
          <code class="field-name">{String(code)}</code> <WithCode text={description} />
        </p>
      ))}
    </Folded>
  );
}
