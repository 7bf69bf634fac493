/**
 * The iSCSI commands, which manage targets and the nodes that serve them jointly.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.iscsi;
