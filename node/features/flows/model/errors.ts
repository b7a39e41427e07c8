import { defineError, defineErrors } from '../../../kernel/model/errors.ts';

/** Apart from `module.ts`, whose schemas the bundle of flows must not contain. */
export const flowErrors = defineErrors({
  flowUnknown: defineError<{ flow: string }>(
    404,
    'there is no flow of that name',
    (d) => `There is no flow "${d.flow}". Nothing was changed. "conclave flows" lists the flows.`,
  ),
  flowAmbiguous: defineError<{ flow: string; types: string[] }>(
    409,
    'several types have a flow of that name',
    (d) =>
      `The types ${d.types.join(', ')} each have a flow "${d.flow}". Nothing was changed. Write "${d.types[0]}:${d.flow}".`,
  ),
  runUnknown: defineError<{ flow: string; run: string }>(
    404,
    'the flow has no run with that id',
    (d) =>
      `The flow "${d.flow}" has no run "${d.run}", or no longer keeps it. Nothing was changed. "conclave runs" lists the runs.`,
  ),
  runExists: defineError<{ flow: string; run: string }>(
    409,
    'a run with that id has another input',
    (d) => `There is a run "${d.run}" of "${d.flow}" with another input. Nothing was changed. Choose another id.`,
  ),
  /** `reason` ends a sentence, and says what to do. */
  runRefuses: defineError<{ run: string; reason: string }>(
    409,
    "the run's state does not allow the request",
    (d) => `The run "${d.run}" is unchanged: ${d.reason}.`,
  ),
  flowsNotReady: defineError<{ type: string; reason: string }>(
    504,
    'the agents of a type of flows do not run the deployed code yet',
    (d) =>
      `The flows of "${d.type}" are not ready: ${d.reason}. What the cluster has accepted stays, and it keeps trying. ` +
      `"conclave groups" and "conclave type ${d.type}" show the progress; deploying again is safe.`,
  ),
  approvalUnknown: defineError<{ approval: string }>(
    404,
    'no run asks for an approval with that id',
    (d) =>
      `No run asks for the approval "${d.approval}". Nothing was changed. "conclave approvals" lists the open ones.`,
  ),
  /** `alikeIn`: the run, if it has the same verdict under the same name from another request. */
  approvalAnswered: defineError<{ approval: string; answer: string; alikeIn?: string }>(
    409,
    'the approval has another answer already',
    (d) => `The approval "${d.approval}" ${d.answer}. Nothing was changed. "conclave approvals" lists the open ones.`,
  ),
  auditMissing: defineError<{ run: string }>(
    503,
    'a change of a run has taken effect, but the audit trail does not have it yet',
    (d) =>
      `The change of the run "${d.run}" has taken effect, but no leader has written it into the audit trail. Send the request again: it changes nothing else.`,
  ),
  listIncomplete: defineError<{ silent: string[] }>(
    503,
    'some agents of flows did not answer, so a list would lack their items',
    (d) =>
      `The list would lack the items of ${d.silent.join(', ')}, which did not answer in time. Ask again in a moment, ` +
      'or accept an incomplete list with "partial".',
  ),
});
