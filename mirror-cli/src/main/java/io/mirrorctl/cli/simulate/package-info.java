/** Runs simulated clusters on all processors. */
package io.mirrorctl.cli.simulate;
