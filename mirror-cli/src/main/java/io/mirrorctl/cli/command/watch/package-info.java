/** The commands that show a node's events, cluster locks and blocked requests. */
package io.mirrorctl.cli.command.watch;
