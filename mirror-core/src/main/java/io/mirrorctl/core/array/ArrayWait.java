package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;

/**
 * A condition that currently prevents an array from executing requests. The condition is reported
 * even if no request is waiting. Each time value is the number of milliseconds since the condition
 * began.
 */
public sealed interface ArrayWait {

  /** Returns how long the condition has lasted. */
  long millis();

  /**
   * Member I/O is paused because the set of members is being changed.
   *
   * @param requests the number of requests that are waiting for the change to finish
   * @param inFlight the number of earlier requests that must complete before the change can proceed
   */
  record Held(int requests, int inFlight, long millis) implements ArrayWait {}

  /**
   * Writes are waiting because another node is copying their range.
   *
   * @param slot the slot of the copying node
   * @param requests the number of waiting requests
   * @param millis the time since the first waiting request arrived
   */
  record Suspended(int slot, int requests, long millis) implements ArrayWait {}

  /**
   * One or more members have failed. No write is acknowledged until the failure has been recorded
   * in the superblocks of the remaining members.
   *
   * @param disks the disks that failed
   */
  record Unrecorded(ImmutableList<String> disks, long millis) implements ArrayWait {}

  /**
   * A member's disk is unreachable, and a different disk responds at the member's address.
   *
   * @param found a human-readable description of the other disk's content
   */
  record OtherDisk(String disk, String found, long millis) implements ArrayWait {}

  /**
   * Pages of the write-intent bitmap are being written to the members.
   *
   * @param requests the number of requests that are waiting for those pages
   */
  record BitmapWritesInFlight(int requests, long millis) implements ArrayWait {}
}
