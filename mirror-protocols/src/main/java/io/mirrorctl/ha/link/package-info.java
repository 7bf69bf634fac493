/**
 * The interlink: an encrypted connection between two heads of iSCSI targets, over which they
 * exchange messages and data. An interlink outage does not determine which head may execute
 * commands.
 */
package io.mirrorctl.ha.link;
