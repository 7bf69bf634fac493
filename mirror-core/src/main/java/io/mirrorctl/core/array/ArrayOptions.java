package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;
import java.time.Duration;
import java.util.Optional;

/**
 * The options with which an array is assembled and run.
 *
 * @param readOnly whether to write nothing at all, neither data nor metadata
 * @param run whether to start the array even if some members listed in the most recent superblock
 *     are missing
 * @param force whether to override safety checks. With force, disks are used even if they might
 *     hold content that is newer than their superblocks, and that content is erased. Force also
 *     lets this node use a clustered array alone, provided that no other node is using it. Finally,
 *     force lets this node take over a shared array whose recorded owner is inactive.
 * @param readPolicy the policy that selects the member for each read
 * @param maxReadErrors the maximum number of read errors since assembly; a member with more errors
 *     is failed
 * @param claimedBy the node name to store in a clustered array's ownership record when this node
 *     uses the array alone. If a name is given and other nodes claim the array, assembly is refused
 *     even with force. If the name is empty, no ownership record is written or checked. A shared
 *     array gets the name from its {@link ClusterPort}.
 * @param diskTimeout the time after which the array continues without an unresponsive member, as it
 *     does after an I/O error; zero means no timeout. The array always waits for the last in-sync
 *     member.
 */
@Api
public record ArrayOptions(
    boolean readOnly,
    boolean run,
    boolean force,
    ReadPolicy readPolicy,
    int maxReadErrors,
    Optional<String> claimedBy,
    Duration diskTimeout) {

  /** The default disk timeout, which equals Linux's timeout for a disk request. */
  public static final Duration DISK_TIMEOUT = Duration.ofSeconds(30);

  /**
   * The default options. The array is writable, is started only if all members are present, and has
   * the same limit of 20 read errors as Linux md.
   */
  public static final ArrayOptions DEFAULT =
      new ArrayOptions(false, false, false, ReadPolicy.LOCAL, 20, Optional.empty());

  public ArrayOptions {
    checkArgument(
        !diskTimeout.isNegative(), "the disk timeout must not be negative: %s", diskTimeout);
  }

  /** Creates options with the default {@link #DISK_TIMEOUT}. */
  public ArrayOptions(
      boolean readOnly,
      boolean run,
      boolean force,
      ReadPolicy readPolicy,
      int maxReadErrors,
      Optional<String> claimedBy) {
    this(readOnly, run, force, readPolicy, maxReadErrors, claimedBy, DISK_TIMEOUT);
  }

  public ArrayOptions withReadOnly(boolean value) {
    return new ArrayOptions(value, run, force, readPolicy, maxReadErrors, claimedBy, diskTimeout);
  }

  public ArrayOptions withRun(boolean value) {
    return new ArrayOptions(
        readOnly, value, force, readPolicy, maxReadErrors, claimedBy, diskTimeout);
  }

  public ArrayOptions withForce(boolean value) {
    return new ArrayOptions(
        readOnly, run, value, readPolicy, maxReadErrors, claimedBy, diskTimeout);
  }

  public ArrayOptions withReadPolicy(ReadPolicy value) {
    return new ArrayOptions(readOnly, run, force, value, maxReadErrors, claimedBy, diskTimeout);
  }

  public ArrayOptions withMaxReadErrors(int value) {
    return new ArrayOptions(readOnly, run, force, readPolicy, value, claimedBy, diskTimeout);
  }

  public ArrayOptions claimedBy(String node) {
    return new ArrayOptions(
        readOnly, run, force, readPolicy, maxReadErrors, Optional.of(node), diskTimeout);
  }

  public ArrayOptions withDiskTimeout(Duration value) {
    return new ArrayOptions(readOnly, run, force, readPolicy, maxReadErrors, claimedBy, value);
  }
}
