/**
 * The commands that show what happens, and why.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.watch;
