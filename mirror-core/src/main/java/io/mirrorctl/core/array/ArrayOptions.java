package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import java.time.Duration;
import java.util.Optional;

/**
 * How an array is assembled and run.
 *
 * @param readOnly write nothing at all, neither data nor metadata
 * @param run start although members are missing that the freshest superblock expects
 * @param force take disks on which something may be younger than their superblocks, and erase it;
 *     take a clustered array for this node alone; other nodes must not have it. On a shared array:
 *     take it although the members record another owner, if that owner is inactive
 * @param readPolicy which member reads go to
 * @param maxReadErrors a member with more read errors than that, since assembly, is failed
 * @param claimedBy the node name that the members of a clustered array record for others while this
 *     node has the array for itself. The array is then refused, even with force, while others claim
 *     it. Empty: no claim is written or checked. A shared array gets the name from its {@link
 *     ClusterPort}
 * @param diskTimeout how long a member may answer nothing before the array goes on without it, as
 *     after an error; zero: for ever. The last in-sync member is waited for in any case
 */
public record ArrayOptions(
    boolean readOnly,
    boolean run,
    boolean force,
    ReadPolicy readPolicy,
    int maxReadErrors,
    Optional<String> claimedBy,
    Duration diskTimeout) {

  /** As long as Linux gives a disk for a request. */
  public static final Duration DISK_TIMEOUT = Duration.ofSeconds(30);

  /** Read and write, complete arrays only. 20 read errors: md's own limit. */
  public static final ArrayOptions DEFAULT =
      new ArrayOptions(false, false, false, ReadPolicy.LOCAL, 20, Optional.empty());

  public ArrayOptions {
    checkArgument(!diskTimeout.isNegative(), "a disk time-out of %s", diskTimeout);
  }

  /** With {@link #DISK_TIMEOUT}. */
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
