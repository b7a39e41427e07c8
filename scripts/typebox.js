// What the program uses of TypeBox: dist/typebox.mjs.
export { Type } from 'typebox';
export { Check, Compile } from 'typebox/schema';
