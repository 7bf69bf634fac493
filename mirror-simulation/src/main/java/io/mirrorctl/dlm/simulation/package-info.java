/**
 * Deterministic simulation of multiple nodes, including their clocks, their randomness and their
 * shared store. Everything runs in one thread and is determined by one seed.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.dlm.simulation;
