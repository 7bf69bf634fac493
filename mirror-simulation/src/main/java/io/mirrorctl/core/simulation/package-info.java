/**
 * Disks of simulations: in memory, with errors and power cuts on demand.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.simulation;
