/** In-memory disks for simulations, with injected faults and power cuts. */
package io.mirrorctl.core.simulation;
