/** The path of a run below `/api/v1`, or of a part of it such as `/cancel`. */
export const runPath = (flow: string, run: string, part = ''): string =>
  `/flows/${encodeURIComponent(flow)}/runs/${encodeURIComponent(run)}${part}`;
