/** Says that a branch gave the answer, if one did. */
export function BranchNote({ branch }: { branch: string | undefined }) {
  if (branch === undefined) return null;
  return <p class="note warn">Provisional: branch {branch} of the agent answers, without a majority of the cluster.</p>;
}
