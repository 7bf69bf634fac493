/**
 * In-memory disks for simulations, with injected faults and power cuts.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.simulation;
