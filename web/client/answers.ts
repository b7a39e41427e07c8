// The answers of the HTTP API, as the schemas of the node describe them.
import type { Static } from 'typebox';
import type { ChartRow, RunChartAnswer } from '../../node/features/flows/http/run-chart.ts';
import type {
  ApprovalsAnswer,
  FlowAnswer,
  RunAnswer,
  RunDetailAnswer,
  RunEventAnswer,
  RunsAnswer,
} from '../../node/features/flows/http/run-json.ts';
import type { HomeAnswer, SiteAnswer } from '../../node/features/sites/http/site-json.ts';
import type {
  AgentAnswer,
  DecisionAnswer,
  EventAnswer,
  NodeAnswer,
  StateAnswer,
  TasksAnswer,
} from '../../node/http/json/answers.ts';
import type { PlanAnswer, PlanBody } from '../../node/http/json/plan-json.ts';
import type { ExplanationAnswer } from '../../node/http/routes/explain-routes.ts';
import type { SummaryAnswer } from '../../node/http/routes/summary-routes.ts';

export type Agent = Static<typeof AgentAnswer>;
export type AgentState = Static<typeof StateAnswer>;
export type AgentSummary = Static<typeof SummaryAnswer>;
export type Approvals = ApprovalsAnswer;
export type Change = PlanBody;
export type ClusterEvent = Static<typeof EventAnswer>;
export type ClusterNode = Static<typeof NodeAnswer>;
export type Decision = Static<typeof DecisionAnswer>;
export type Explanation = Static<typeof ExplanationAnswer>;
export type Flow = FlowAnswer;
export type Home = HomeAnswer;
export type Plan = Static<typeof PlanAnswer>;
export type RemoteSite = SiteAnswer;
export type Run = RunAnswer;
export type RunChart = RunChartAnswer;
export type RunDetail = RunDetailAnswer;
export type RunEvent = RunEventAnswer;
export type Runs = RunsAnswer;
export type { ChartRow };
export type Tasks = Static<typeof TasksAnswer>;
