/**
 * The files and systemd units through which commands configure a host.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.cli.host;

import org.jspecify.annotations.NullMarked;
