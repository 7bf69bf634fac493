/**
 * Deterministic simulation of multiple nodes, including their clocks, their randomness and their
 * shared store. Everything runs in one thread and is determined by one seed.
 */
package io.mirrorctl.dlm.simulation;
