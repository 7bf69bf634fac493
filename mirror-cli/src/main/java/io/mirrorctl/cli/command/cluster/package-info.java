/** The commands that show and change the nodes of a cluster. */
package io.mirrorctl.cli.command.cluster;
