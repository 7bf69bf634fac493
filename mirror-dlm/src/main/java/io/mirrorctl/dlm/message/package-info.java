/**
 * Messaging between nodes: broadcasts that every member of a lockspace applies in the same order.
 */
package io.mirrorctl.dlm.message;
