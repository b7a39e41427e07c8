import { testRegressions } from './regression-runs.ts';

testRegressions(0);
