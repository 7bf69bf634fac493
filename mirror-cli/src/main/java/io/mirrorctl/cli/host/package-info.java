/** The files and systemd units through which commands configure a host. */
@NullMarked
package io.mirrorctl.cli.host;

import org.jspecify.annotations.NullMarked;
