// The answers of the HTTP API, as the schemas of the node describe them.
import type { Static } from 'typebox';
import type { AgentAnswer, DecisionAnswer, ExplanationAnswer } from '../../node/agents/operations/answers.ts';
import type { ChartRow, RunChartAnswer } from '../../node/features/flows/http/run-chart.ts';
import type {
  ApprovalsAnswer,
  FlowAnswer,
  ListedRunAnswer,
  RunAnswer,
  RunDetailAnswer,
  RunEventAnswer,
  RunsAnswer,
} from '../../node/features/flows/http/run-json.ts';
import type { HomeAnswer, SiteAnswer } from '../../node/features/sites/http/site-json.ts';
import type { EventAnswer } from '../../node/http/json/answers.ts';
import type { PlanAnswer, PlanBody } from '../../node/http/json/plan-json.ts';
import type { AnswerOf, JsonOf } from '../../node/http/json/route-types.ts';
import type { SummaryAnswer } from '../../node/http/routes/agent-routes.ts';
import type { NodeAnswer } from '../../node/kernel/node-answers.ts';

export type Agent = JsonOf<typeof AgentAnswer>;
export type AgentState = AnswerOf<'GET /api/v1/cluster/agents/:agent/state'>;
export type AgentSummary = JsonOf<typeof SummaryAnswer>;
export type Approvals = ApprovalsAnswer;
export type Change = PlanBody;
export type ClusterEvent = Static<typeof EventAnswer>;
export type ClusterNode = JsonOf<typeof NodeAnswer>;
export type Decision = JsonOf<typeof DecisionAnswer>;
export type Explanation = JsonOf<typeof ExplanationAnswer>;
export type Flow = FlowAnswer;
export type Home = HomeAnswer;
export type ListedRun = ListedRunAnswer;
export type Plan = Static<typeof PlanAnswer>;
export type RemoteSite = SiteAnswer;
export type Run = RunAnswer;
export type RunChart = RunChartAnswer;
export type RunDetail = RunDetailAnswer;
export type RunEvent = RunEventAnswer;
export type Runs = RunsAnswer;
export type { ChartRow };
export type Tasks = AnswerOf<'GET /api/v1/cluster/agents/:agent/tasks'>;
