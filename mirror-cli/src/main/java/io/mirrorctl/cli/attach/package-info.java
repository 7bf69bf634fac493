/**
 * The commands {@code attach} and {@code detach}, and the host configuration that they write. The
 * daemon that {@code attach} starts is in {@code io.mirrorctl.attach}.
 */
@NullMarked
package io.mirrorctl.cli.attach;

import org.jspecify.annotations.NullMarked;
