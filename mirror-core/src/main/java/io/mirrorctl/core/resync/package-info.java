/**
 * The scheduling and throttling of the actions that make members identical: resync, rebuild and
 * scrub.
 */
package io.mirrorctl.core.resync;
