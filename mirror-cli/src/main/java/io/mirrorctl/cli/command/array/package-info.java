/**
 * The commands that create arrays, and show and change those of a node.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.array;
