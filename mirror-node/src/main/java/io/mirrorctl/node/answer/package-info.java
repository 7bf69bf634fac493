/**
 * The results that a node returns to commands and programs: exit statuses, one-sentence failure
 * messages and sizes.
 */
package io.mirrorctl.node.answer;
