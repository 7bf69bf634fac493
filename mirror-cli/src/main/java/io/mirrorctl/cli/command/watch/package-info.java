/**
 * The commands that show what is happening and why.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.watch;
