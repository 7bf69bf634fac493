/**
 * Runs simulated clusters on all processors.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.simulate;
