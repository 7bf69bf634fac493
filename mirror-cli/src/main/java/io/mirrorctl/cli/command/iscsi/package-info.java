/** The iSCSI commands, which manage targets and the nodes that serve them jointly. */
package io.mirrorctl.cli.command.iscsi;
