/**
 * The interlink: an encrypted connection between the two heads of iSCSI targets, over which they
 * send each other messages and data. Its silence says nothing about which head may execute
 * commands.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.ha.link;
