import { type Fields, isObject, objectsIn } from '../../core/primitives/plain-json.ts';

/** What a request makes the provider add to its input. */
export interface UnseenInput {
  /** The ids or addresses of responses, items, files and prompts that the provider holds or fetches. */
  references: string[];
  /** Others may add to a conversation at any time, so its size is never known from an earlier call. */
  hasConversation: boolean;
  /** A tool that the provider runs itself, and the limit to the calls of such tools. */
  hostedTool: string | undefined;
  toolCallsMax: number | undefined;
  /** A tool or field with a cost that no table of prices has. */
  unpricedPart: string | undefined;
}

const clientTools = /^(?:function|custom|namespace|tool_search|clock|computer\w*|local_shell|apply_patch)$/;
/** Images and containers have fees of their own. */
const unpricedTools: readonly unknown[] = ['image_generation', 'code_interpreter', 'shell'];
/** The provider restores the content of these items from their ids. */
const restoredItems: readonly unknown[] = ['item_reference', 'reasoning', 'web_search_call', 'file_search_call'];

function isHosted({ type, environment }: Fields): boolean {
  if (type === 'shell') return isObject(environment) && environment.type !== 'local';
  return typeof type === 'string' && !clientTools.test(type);
}

function referencesIn(item: Fields): unknown[] {
  const { type = 'item_reference', id, role, encrypted_content: sealed, content, output } = item;
  const parts = objectsIn(content ?? output);
  const isRestored = restoredItems.includes(type) && !role && !sealed && parts.length === 0;
  const files = parts.filter((part) => part.type === 'input_file' || part.type === 'file');
  const fileIds = files.map((part) => (isObject(part.file) ? part.file.file_id : (part.file_id ?? part.file_url)));
  return [isRestored ? id : undefined, ...fileIds];
}

/** `fields` is the parsed body of a request. */
export function unseenInputOf(fields: Fields, toolCallsMax: number | undefined): UnseenInput {
  const { previous_response_id: previous, prompt, conversation, models, plugins } = fields;
  const items = objectsIn(fields.input ?? fields.messages).flatMap(referencesIn);
  const stored = isObject(prompt) ? `${prompt.id}@${prompt.version}` : undefined;
  const hosted = objectsIn(fields.tools).filter(isHosted);
  const searchesOnce = isObject(fields.web_search_options) && hosted.length === 0;
  const unpriced = [
    ...hosted.map(({ type }) => type).filter((type) => unpricedTools.includes(type)),
    // OpenRouter's fallbacks to other models, and its search.
    Array.isArray(models) && models.length > 0 && 'models',
    objectsIn(plugins).some(({ id }) => id === 'web') && 'plugins',
  ];
  return {
    references: [previous, stored, ...items].filter((id) => typeof id === 'string'),
    hasConversation: Boolean(conversation),
    hostedTool: hosted[0]?.type as string | undefined,
    toolCallsMax: searchesOnce ? 1 : hosted.length > 0 ? toolCallsMax : 0,
    unpricedPart: unpriced.find((name) => typeof name === 'string'),
  };
}
