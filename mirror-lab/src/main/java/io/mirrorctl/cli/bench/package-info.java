/**
 * Measures what mirroring costs on a host.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.bench;
