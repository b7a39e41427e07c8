import { type Borrowing, type Loan, LoanBook } from '../model/gateway/loans.ts';
import type { Provider } from '../model/gateway/provider.ts';
import type { SealedSecret, Secret, SecretKey, SecretName } from '../model/gateway/secret.ts';
import { type StoredUsage, type UsageBatch, UsageLedger } from '../model/gateway/usage-ledger.ts';

export type GatewayCommand =
  | { kind: 'secretPut'; secret: SealedSecret }
  | ({ kind: 'secretDelete' } & SecretName)
  | { kind: 'secretKeyShare'; key: SecretKey }
  | { kind: 'providerSet'; provider: Provider }
  | { kind: 'providerDelete'; name: string }
  | { kind: 'usageReport'; batch: UsageBatch }
  /** `expired`: by the leader's clock, the loans up to this id count no more. */
  | { kind: 'shareLend'; borrowing: Borrowing; expired: number };

export interface StoredGateway {
  providers: readonly Provider[];
  secrets: readonly Secret[];
  keys: readonly SecretKey[];
  loans: readonly Loan[];
  usage: StoredUsage;
}

const empty: StoredGateway = { providers: [], secrets: [], keys: [], loans: [], usage: { rows: [], batches: [] } };

/** The part of the replicated state that the model gateways use. A list is replaced as a whole, and never changed. */
export class GatewayTable {
  providers = empty.providers;
  secrets = empty.secrets;
  /** Only those of some secret, oldest first. */
  keys = empty.keys;
  readonly book = new LoanBook();
  readonly usage = new UsageLedger();

  /** Undefined if there is nothing to store. */
  encode(): StoredGateway | undefined {
    const { providers, secrets, keys } = this;
    const { loans } = this.book;
    const usage = this.usage.encode();
    const isEmpty = [providers, secrets, loans, usage.rows, usage.batches].every(({ length }) => length === 0);
    return isEmpty ? undefined : { providers, secrets, keys, loans, usage };
  }

  load({ providers, secrets, keys, loans, usage }: StoredGateway = empty): void {
    this.providers = providers;
    this.secrets = secrets;
    this.keys = keys;
    this.book.loans = loans;
    this.usage.load(usage);
  }
}
