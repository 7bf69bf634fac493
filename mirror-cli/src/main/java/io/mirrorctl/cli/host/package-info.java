/**
 * The files and systemd units through which commands configure a host.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.host;
