// Writes the generated parts of the manual from the code: `npm run docs`. test/docs-generated.test.ts finds outdated ones.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generated } from './docs/generated.ts';
import { root } from './docs/markdown.ts';

for (const [path, textOf] of generated) writeFileSync(join(root, path), textOf());
