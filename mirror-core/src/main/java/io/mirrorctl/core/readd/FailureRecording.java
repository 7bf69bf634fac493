package io.mirrorctl.core.readd;

import java.util.function.Predicate;

/**
 * What an array needs to record the causes of failures while it is still starting.
 *
 * @param isWanted tests whether the start would have used a missing member if that member had been
 *     available. It must not read the disk, and returns false if an operator may have left it out
 */
public record FailureRecording(DiskFailureRecordStore store, Predicate<DiskId> isWanted) {}
