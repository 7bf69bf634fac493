/**
 * Measures the overhead of mirroring on a host.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.bench;
