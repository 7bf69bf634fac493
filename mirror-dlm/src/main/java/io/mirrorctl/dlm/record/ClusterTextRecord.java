package io.mirrorctl.dlm.record;

/**
 * The content and version of a shared record at the time it was read.
 *
 * @param version a counter that starts at 0 and increases by one with every change
 */
public record ClusterTextRecord(String text, int version) {}
