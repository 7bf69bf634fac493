/**
 * The support for the test tiers that {@code CONTRIBUTING.md} describes. It selects the repetitions
 * of a run, splits long tests into shards, and records the CPU time of each test.
 */
package io.mirrorctl.tiers;
