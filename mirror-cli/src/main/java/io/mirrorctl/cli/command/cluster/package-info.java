/**
 * The commands that show and change the nodes of a cluster.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.cluster;
