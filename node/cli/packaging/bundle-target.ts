/**
 * The esbuild target of users' agents and flows. It stays fixed: another one could change the bundle of an unchanged
 * folder, and so create a new version.
 */
export const bundleTarget = 'node22';
