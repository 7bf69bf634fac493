/**
 * Simulates whole clusters with their arrays: the hosts, their faults, the profiles that combine
 * those, and the checkers of the invariants.
 */
package io.mirrorctl.cluster.simulation;
