// Gives all property tests one seed, so that the gate passes or fails alike each time. `TEST_SEED` chooses another.
import { configureGlobal } from 'fast-check';

configureGlobal({ seed: Number(process.env.TEST_SEED ?? 1) });
