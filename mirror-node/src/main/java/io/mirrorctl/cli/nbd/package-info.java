/**
 * The types of {@link io.mirrorctl.nbd} under their names from the first release, for programs that
 * were compiled against that release. No other code uses them.
 *
 * <p>API: all, deprecated.
 */
package io.mirrorctl.cli.nbd;
