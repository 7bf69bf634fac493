/** The commands that create arrays, and that show and change the arrays of a node. */
package io.mirrorctl.cli.command.array;
