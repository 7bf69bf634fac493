/**
 * The commands that create arrays, and that show and change the arrays of a node.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.array;
