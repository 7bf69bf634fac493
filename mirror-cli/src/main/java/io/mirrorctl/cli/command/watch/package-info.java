/**
 * The commands that show a node's events, cluster locks and blocked requests.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.watch;
