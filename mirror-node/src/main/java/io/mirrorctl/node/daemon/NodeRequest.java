package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.FencingPolicyStatus;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.cluster.QuorumReport;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;

/**
 * A request that a client sends to a node over the node's control socket. A request is encoded as
 * one line of JSON whose {@code do} key names the request. Disks are named by absolute paths or
 * URLs.
 *
 * <p>Each record declares everything about its request: the wire name ({@link JsonTypeName}), the
 * type of the response, and whether it is a {@link Query} or {@link Previewable}. Because this
 * interface is sealed, Jackson discovers the records automatically.
 *
 * @param <A> the type of the node's response
 */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "do")
public sealed interface NodeRequest<A> {

  /**
   * A request that changes nothing. {@code mirrorctl why} never lists a query among the running
   * commands, even if the query is waiting.
   */
  sealed interface Query<A> extends NodeRequest<A> {}

  /** A change that supports a {@link DryRun}. */
  sealed interface Previewable<A> extends NodeRequest<A> {}

  /** Admits the requests about volumes, which have files of their own, to this family. */
  sealed interface OfVolumes<A> extends Previewable<A>
      permits SnapshotChange, VolumeChange, VolumeCopy {}

  /** Starts an array. */
  @JsonTypeName("assemble")
  record Assemble(
      String array,
      List<String> disks,
      boolean run,
      boolean readOnly,
      boolean force,
      boolean coherent)
      implements NodeRequest<ArrayDetail> {
    public Assemble {
      ArrayNameValidator.check(array);
      disks = List.copyOf(disks);
      checkArgument(!disks.isEmpty(), "no disks to assemble %s from", array);
      disks.forEach(NodeRequest::checkDisk);
    }

    /** Returns a request with all options off. */
    public static Assemble of(String array, List<String> disks) {
      return new Assemble(array, disks, false, false, false, false);
    }

    /** Returns a copy that sets whether the array starts even if members are missing. */
    public Assemble withRun(boolean value) {
      return new Assemble(array, disks, value, readOnly, force, coherent);
    }

    /**
     * Returns a copy with the given read-only setting. If the array is assembled read-only, nothing
     * is written to the disks.
     */
    public Assemble withReadOnly(boolean value) {
      return new Assemble(array, disks, run, value, force, coherent);
    }

    /**
     * Returns a copy with the given force option, which overrides the safety checks of the
     * assembly.
     */
    public Assemble withForce(boolean value) {
      return new Assemble(array, disks, run, readOnly, value, coherent);
    }

    /**
     * Returns a copy that sets whether overlapping requests from different nodes are serialized.
     */
    public Assemble withCoherent(boolean value) {
      return new Assemble(array, disks, run, readOnly, force, value);
    }
  }

  /**
   * Assembles the configured arrays. If no array is configured, the node assembles the arrays that
   * it finds by scanning disks.
   */
  @JsonTypeName("scan")
  record Scan() implements NodeRequest<DiskScanResult> {}

  /**
   * Records a running array so that it starts automatically. If the array is shared, it starts on
   * all nodes.
   */
  @JsonTypeName("remember")
  record Remember(String array) implements NodeRequest<Nothing> {
    public Remember {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Stops an array and deletes the record that {@link Remember} created, so that the array no
   * longer starts automatically.
   */
  @JsonTypeName("forget")
  record Forget(String array) implements NodeRequest<Nothing> {
    public Forget {
      ArrayNameValidator.check(array);
    }
  }

  /** Lists the arrays that the node assembles when it starts. */
  @JsonTypeName("autostart")
  record Autostart() implements Query<Autostart.Names> {
    /** The arrays in the node's configuration, and those that were recorded by {@link Remember}. */
    public record Names(Set<String> configured, Set<String> remembered) {}
  }

  /**
   * Reports the state of a shared array on the other nodes. Nodes of earlier releases reject this
   * request.
   *
   * @param uuid the array's UUID; by default, that of the running array with this name
   * @param assumeShared whether to report even if this node no longer knows the array as shared
   */
  @JsonTypeName("placement")
  record Placement(String array, Optional<UUID> uuid, boolean assumeShared)
      implements Query<ArrayPlacement> {
    public Placement {
      ArrayNameValidator.check(array);
    }
  }

  /** Lists the nodes and disk servers of the cluster. */
  @JsonTypeName("discover")
  record Discover() implements Query<KnownServerAddresses> {}

  /**
   * Lists the short names of the cluster's disks without waiting for ZooKeeper. Nodes of earlier
   * releases reject this request.
   */
  @JsonTypeName("disk-names")
  record DiskNames() implements Query<ShortDiskNames> {}

  /** Reports the pools and volumes. Nodes of earlier releases reject this request. */
  @JsonTypeName("pools")
  record Pools() implements Query<PoolOverview> {}

  /**
   * Lists the current snapshots, the oldest first. Nodes of earlier releases reject this request.
   */
  @JsonTypeName("snapshots")
  record Snapshots() implements Query<List<SnapshotDetail>> {}

  /** Describes the snapshot {@code array@name}. Nodes of earlier releases reject this request. */
  @JsonTypeName("snapshot-detail")
  record Snapshot(String array, String name) implements Query<SnapshotDetail> {
    public Snapshot {
      var _ = new SnapshotName(array, name);
    }
  }

  /**
   * Returns the path or URL of a file in a pool. Nodes of earlier releases reject this request.
   *
   * @param name {@code HOST:POOL/FILE}, or {@code HOST:POOL} for the array's member in that pool
   */
  @JsonTypeName("locate")
  record Locate(Optional<String> array, String name) implements Query<String> {
    public Locate {
      array.ifPresent(ArrayNameValidator::check);
      requireNonNull(name, "no name given");
    }
  }

  /**
   * Reports which host has each array attached, by array name. Nodes of earlier releases reject
   * this request.
   */
  @JsonTypeName("holders")
  record Holders() implements Query<Map<String, ArrayHolder>> {}

  /** Stops an array. The response is sent once the array's disks have been closed. */
  @JsonTypeName("stop")
  record Stop(String array) implements NodeRequest<Nothing> {
    public Stop {
      ArrayNameValidator.check(array);
    }
  }

  /** Reports the state of an array. */
  @JsonTypeName("detail")
  record Detail(String array) implements Query<ArrayDetail> {
    public Detail {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Lists all arrays.
   *
   * @param setNames whether to include the name that is stored in each array's superblocks. Clients
   *     of the first release reject these names, and nodes of the first release reject this key
   */
  @JsonTypeName("status")
  record Status(@JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean setNames)
      implements Query<List<ArraySummary>> {
    /**
     * Creates a request that is compatible with all releases. The response omits the array names
     * stored in the superblocks.
     */
    public Status() {
      this(false);
    }
  }

  /** Adds a disk. */
  @JsonTypeName("add")
  record Add(String array, String disk, boolean force) implements Previewable<ArrayDetail> {
    public Add {
      ArrayNameValidator.check(array);
      checkDisk(disk);
    }
  }

  /**
   * Specifies the local path of a disk that another node is adding.
   *
   * @param disk the disk, or empty if it is not available on this node
   */
  @JsonTypeName("confirm")
  record Confirm(String array, Optional<String> disk) implements NodeRequest<ArrayDetail> {
    public Confirm {
      ArrayNameValidator.check(array);
      disk.ifPresent(NodeRequest::checkDisk);
    }
  }

  /** Stops using a member. */
  @JsonTypeName("fail")
  record Fail(String array, String disk) implements NodeRequest<ArrayDetail> {
    public Fail {
      ArrayNameValidator.check(array);
      checkDisk(disk);
    }
  }

  /** Removes a faulty member or a spare. */
  @JsonTypeName("remove")
  record Remove(String array, String disk) implements Previewable<ArrayDetail> {
    public Remove {
      ArrayNameValidator.check(array);
      checkDisk(disk);
    }
  }

  /**
   * Re-adds a former member.
   *
   * @param force whether to re-add the disk even if it may hold the only readable copy of some
   *     data; nodes of earlier releases reject this key
   */
  @JsonTypeName("re-add")
  record ReAdd(
      String array, String disk, @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean force)
      implements Previewable<ArrayDetail> {
    public ReAdd {
      ArrayNameValidator.check(array);
      checkDisk(disk);
    }

    /** Creates a request that overrides no safety check. */
    public ReAdd(String array, String disk) {
      this(array, disk, false);
    }
  }

  /**
   * Replaces a member with a new disk. The field {@code disk} names the old member, and the field
   * {@code with} names the new disk. The old member stays in use until the new disk has been
   * rebuilt.
   *
   * @param resume whether to succeed without a change if this replacement is in progress or
   *     complete; nodes of earlier releases reject this key
   */
  @JsonTypeName("replace")
  record Replace(
      String array,
      String disk,
      String with,
      boolean force,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean resume)
      implements Previewable<ArrayDetail> {
    public Replace {
      ArrayNameValidator.check(array);
      checkDisk(disk);
      checkDisk(with);
    }

    /** Creates a request for a replacement that has not begun. */
    public Replace(String array, String disk, String with, boolean force) {
      this(array, disk, with, force, false);
    }
  }

  /**
   * Waits for the rebuild that a {@link Replace} has started, and then removes the old disk unless
   * it may hold the only good copy of some data. Progress is reported as {@link SyncState}. Nodes
   * of earlier releases reject this request.
   */
  @JsonTypeName("finish-replace")
  record FinishReplace(String array, String disk, String with) implements Previewable<ArrayDetail> {
    public FinishReplace {
      ArrayNameValidator.check(array);
      checkDisk(disk);
      checkDisk(with);
    }
  }

  /**
   * Changes the number of members or the size of the array.
   *
   * @param sizeBytes the new size, or {@link #LARGEST} for the largest size that the members allow
   * @param assumeClean whether the added space is assumed to be identical on all members
   */
  @JsonTypeName("grow")
  record Grow(
      String array, OptionalInt members, OptionalLong sizeBytes, boolean force, boolean assumeClean)
      implements Previewable<ArrayDetail> {
    /** The largest size that the members allow. */
    public static final long LARGEST = Long.MAX_VALUE;

    public Grow {
      ArrayNameValidator.check(array);
      checkArgument(members.isPresent() || sizeBytes.isPresent(), "nothing to grow");
      checkArgument(
          sizeBytes.orElse(1) > 0,
          "the size must be positive, but is %s bytes",
          sizeBytes.orElse(1));
    }
  }

  /**
   * Changes the kind of the array's bitmap.
   *
   * @param chunkBytes the size that one bit covers; if omitted, the previous size is kept or a
   *     suitable size is chosen
   * @param slots the number of slots of a clustered bitmap; the default number if omitted
   * @param force whether to accept disks on which other nodes might not see the same data; nodes of
   *     earlier releases reject this key
   */
  @JsonTypeName("change-bitmap")
  record ChangeBitmap(
      String array,
      BitmapKind kind,
      OptionalLong chunkBytes,
      OptionalInt slots,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean force)
      implements Previewable<ArrayDetail> {
    public ChangeBitmap {
      ArrayNameValidator.check(array);
      requireNonNull(kind, "no kind of bitmap given");
    }
  }

  /**
   * Changes the logical block size of the array.
   *
   * @param bytes 512, 1024, 2048 or 4096; 0 to use the sector size of the disks
   */
  @JsonTypeName("change-blocks")
  record ChangeLogicalBlocks(String array, int bytes) implements Previewable<ArrayDetail> {
    public ChangeLogicalBlocks {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Changes or confirms the sector size of an array. Nodes of earlier releases reject this request.
   *
   * @param bytes 512, 1024, 2048 or 4096
   */
  @JsonTypeName("change-sector-size")
  record ChangeSectorSize(String array, int bytes) implements Previewable<ArrayDetail> {
    public ChangeSectorSize {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Turns checksums on or off, or changes which reads are verified. Nodes of earlier releases
   * reject this request.
   *
   * @param on whether to enable checksums; empty to leave them unchanged
   * @param verifyReads the reads to verify; if omitted, the previous setting applies, or {@code
   *     cached} if there is no previous setting
   */
  @JsonTypeName("change-checksums")
  record ChangeChecksums(String array, Optional<Boolean> on, Optional<Checksums.Verify> verifyReads)
      implements Previewable<ArrayDetail> {
    public ChangeChecksums {
      ArrayNameValidator.check(array);
      checkArgument(on.isPresent() || verifyReads.isPresent(), "nothing to change");
      checkArgument(
          on.orElse(true) || verifyReads.isEmpty(), "reads cannot be verified without checksums");
    }
  }

  /**
   * Compares all members and, if requested, makes them identical. The operation stops when its
   * client disconnects. Progress is reported as {@link SyncState}.
   *
   * @param from the member to copy from; valid only if {@code repair} is set
   * @param mend whether a check rewrites data that checksums prove incorrect; nodes of earlier
   *     releases reject this key
   */
  @JsonTypeName("scrub")
  record Scrub(
      String array,
      boolean repair,
      Optional<String> from,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean mend)
      implements NodeRequest<ScrubResult> {
    public Scrub {
      ArrayNameValidator.check(array);
      checkArgument(repair || from.isEmpty(), "a source member can be specified only for a repair");
      checkArgument(
          !(repair && mend),
          "mend cannot be combined with a repair, which already resolves every mismatch");
    }

    /** Returns a request that only compares the members. */
    public static Scrub checking(String array) {
      return new Scrub(array, false, Optional.empty(), false);
    }

    /**
     * Returns a request that makes the members identical. The request can name the member to copy
     * from.
     */
    public static Scrub repairing(String array, Optional<String> from) {
      return new Scrub(array, true, from, false);
    }

    /**
     * Returns a copy with the given setting for automatic repair. If automatic repair is enabled, a
     * check rewrites data that the checksums show to be incorrect.
     */
    public Scrub withMend(boolean value) {
      return new Scrub(array, repair, from, value);
    }
  }

  /**
   * Checks an array like {@link Scrub}, but resumes where an interrupted check stopped. The result
   * also includes damage that was recorded earlier.
   *
   * @param restart whether to start at the beginning even if an interrupted check could be resumed
   */
  @JsonTypeName("check")
  record Check(String array, boolean mend, boolean restart)
      implements NodeRequest<ConsistencyCheckResult> {
    public Check {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Queries the damage that is recorded for an array.
   *
   * @param acknowledge whether to clear the list of uncertain sectors and delete the saved copies
   *     before reporting
   */
  @JsonTypeName("damage")
  record Damage(String array, boolean acknowledge) implements NodeRequest<DamageReport> {
    public Damage {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Controls resync, recovery, check and repair. Speeds are in bytes per second, and a maximum of 0
   * means no limit.
   */
  @JsonTypeName("sync")
  record Sync(
      String array,
      boolean pause,
      boolean resume,
      boolean cancel,
      OptionalLong min,
      OptionalLong max)
      implements NodeRequest<ArrayDetail> {
    public Sync {
      ArrayNameValidator.check(array);
      checkArgument(!(pause && resume), "cannot pause and resume in the same request");
    }

    /** Returns a request that pauses the running operation. */
    public static Sync pausing(String array) {
      return new Sync(array, true, false, false, OptionalLong.empty(), OptionalLong.empty());
    }

    /** Returns a request that cancels the running check or repair. */
    public static Sync cancelling(String array) {
      return new Sync(array, false, false, true, OptionalLong.empty(), OptionalLong.empty());
    }

    /** Returns a request that only changes the speed limits. */
    public static Sync limiting(String array, OptionalLong min, OptionalLong max) {
      return new Sync(array, false, false, false, min, max);
    }
  }

  /**
   * Waits until the array has reached the state that {@code until} specifies.
   *
   * @param timeoutMillis the time after which the request fails; empty for no timeout
   */
  @JsonTypeName("wait")
  record Wait(String array, Until until, OptionalLong timeoutMillis) implements Query<ArrayDetail> {
    public Wait {
      ArrayNameValidator.check(array);
      requireNonNull(until, "until");
    }

    /** The state to wait for. */
    public enum Until {
      /**
       * No copy or check is running, and nothing remains to be copied. The node might still be
       * computing checksums.
       */
      IDLE,
      /** The array is idle, and every role has an in-sync member. */
      IN_SYNC,
      /**
       * The array is idle, and all data has checksums. Nodes of earlier releases reject this value.
       */
      CHECKSUMS
    }
  }

  /**
   * Streams events as progress messages of type {@link NodeEvent}. There is no final response.
   *
   * @param states whether the stream begins with the existing problems, as events with {@link
   *     NodeEvent#state} set; older clients do not support such events
   */
  @JsonTypeName("monitor")
  record Monitor(@JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean states)
      implements Query<Nothing> {
    /** Creates a request for future events only. */
    public Monitor() {
      this(false);
    }
  }

  /**
   * Reports the running configuration as the keys and values of a configuration file. Nodes that
   * run the first release do not support this request.
   */
  @JsonTypeName("config")
  record Config() implements Query<Map<String, Object>> {}

  /** Describes the cluster. */
  @JsonTypeName("members")
  record Members() implements Query<ClusterMembers> {}

  /**
   * Lists the nodes that were members of the cluster and are now absent. Nodes of earlier releases
   * reject this request.
   */
  @JsonTypeName("away-nodes")
  record AwayNodes() implements Query<List<OfflineNode>> {}

  /** Reports whether the node's host can be stopped without interrupting a clustered array. */
  @JsonTypeName("ok-to-stop")
  record OkToStop() implements Query<HostShutdownReadiness> {}

  /** Reports how dead nodes are fenced. Nodes of the first release do not support this request. */
  @JsonTypeName("fencing")
  record Fencing() implements Query<FencingPolicyStatus> {}

  /**
   * Reports the quorum owner, the arbiters and the latest membership change. Nodes of the first
   * release do not support this request.
   */
  @JsonTypeName("quorum")
  record Quorum() implements Query<QuorumReport> {}

  /** Lists the locks of one shared array, or of all shared arrays. */
  @JsonTypeName("locks")
  record Locks(Optional<String> array) implements Query<List<ArrayLockReport>> {
    public Locks {
      array.ifPresent(ArrayNameValidator::check);
    }
  }

  /**
   * Reports the waiting operations and what each one waits for. The report covers either one array,
   * or the node and all its arrays.
   */
  @JsonTypeName("why")
  record Why(Optional<String> array) implements Query<List<BlockedOperation>> {
    public Why {
      array.ifPresent(ArrayNameValidator::check);
    }
  }

  /**
   * Ejects another node from the cluster.
   *
   * @param node the name or number of the node to eject
   * @param fenced whether the operator confirms that the node can no longer write
   */
  @JsonTypeName("eject")
  record Eject(String node, boolean fenced) implements Previewable<Outcome> {
    public Eject {
      checkNode(node);
    }
  }

  /** Makes the nodes agree on the cluster's membership again. */
  @JsonTypeName("regroup")
  record Regroup() implements NodeRequest<Outcome> {}

  /**
   * Sets whether the cluster waits for a fence command before it takes over from a dead node. The
   * setting applies to all nodes.
   */
  @JsonTypeName("require-fencing")
  record RequireFencing(boolean required) implements NodeRequest<Outcome> {}

  /**
   * Reports that this node cannot reach another node, which is identified by its name or number.
   */
  @JsonTypeName("unreachable")
  record Unreachable(String node) implements NodeRequest<Outcome> {
    public Unreachable {
      checkNode(node);
    }
  }

  /**
   * Makes a node, identified by its name or number, the quorum owner. If no node is given, the
   * request releases the ownership of the quorum.
   */
  @JsonTypeName("set-quorum-owner")
  record SetQuorumOwner(Optional<String> node) implements NodeRequest<Outcome> {
    public SetQuorumOwner {
      node.ifPresent(NodeRequest::checkNode);
    }
  }

  /**
   * Stops the clustered arrays and leaves the cluster.
   *
   * @param shutdown whether the host is about to shut down. If true, the other nodes keep listing
   *     this node until its process exits. Nodes of earlier releases reject this key
   */
  @JsonTypeName("leave")
  record Leave(@JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean shutdown)
      implements NodeRequest<Outcome> {
    /** Creates a request to leave permanently. */
    public Leave() {
      this(false);
    }
  }

  /** Lists the iSCSI targets. */
  @JsonTypeName("targets")
  record Targets() implements Query<List<TargetStatus>> {}

  /** Changes an iSCSI target. */
  @JsonTypeName("change-target")
  record ChangeTarget(TargetChangeRequest target) implements NodeRequest<Outcome> {
    public ChangeTarget {
      requireNonNull(target, "no change given");
    }
  }

  /**
   * Checks whether a change would be refused, without changing anything. The response describes
   * what the change would do.
   *
   * @param change a {@link Previewable} request
   */
  @JsonTypeName("dry-run")
  record DryRun(NodeRequest<?> change) implements Query<Outcome> {
    public DryRun {
      requireNonNull(change, "no change given");
      checkArgument(
          change instanceof Previewable,
          "a dry run is supported only for changes to disks, the size or the cluster");
    }
  }

  /** A response without content, encoded as an empty list. */
  @JsonFormat(shape = JsonFormat.Shape.ARRAY)
  record Nothing() {}

  /**
   * Lists the addresses at which the node serves its arrays over NBD, in the syntax of {@code
   * --nbd}.
   */
  @JsonTypeName("nbd-addresses")
  record NbdAddresses() implements Query<List<String>> {}

  /**
   * Returns the problems of the node and its cluster. Nodes of earlier releases reject this
   * request.
   */
  @JsonTypeName("problems")
  record Problems() implements Query<Health> {}

  /**
   * Returns what a monitor needs in order to send alerts, and optionally replaces its incident
   * record. It counts as a query because it changes nothing that the node uses. Nodes of earlier
   * releases reject this request.
   *
   * @param group the name of the record, which monitors with the same hook have in common
   */
  @JsonTypeName("alerts")
  record Alerts(String group, Optional<Replacement> replacement) implements Query<AlertView> {
    public Alerts {
      checkArgument(group.matches("[0-9a-f]{32}"), "a group must be 32 hexadecimal digits");
      requireNonNull(replacement);
    }

    /**
     * A compare-and-set of the record.
     *
     * @param expectedDigest the SHA-256 of the text to replace
     */
    public record Replacement(String expectedDigest, String text) {
      public Replacement {
        requireNonNull(expectedDigest);
        requireNonNull(text);
      }

      /** Returns a replacement that applies only to the given text. */
      public static Replacement of(String expected, String text) {
        return new Replacement(digest(expected), text);
      }

      /** Returns the new text if the current text is the expected one, and otherwise that text. */
      public String applyTo(String current) {
        return digest(current).equals(expectedDigest) ? text : current;
      }

      private static String digest(String text) {
        return Hashing.sha256().hashString(text, StandardCharsets.UTF_8).toString();
      }
    }
  }

  /**
   * Returns a notice for each member disk that would not survive a restart, such as a deleted file.
   * The notices are grouped by array.
   */
  @JsonTypeName("risks")
  record Risks() implements Query<Map<String, List<String>>> {}

  /**
   * Reports how requests are submitted to local disks. Nodes of earlier releases reject this
   * request.
   */
  @JsonTypeName("disk-io")
  record DiskIo() implements Query<DiskIoMethodStatus> {}

  /** Reports the builds that the services run. Nodes of earlier releases reject this request. */
  @JsonTypeName("versions")
  record Versions() implements Query<ClusterVersions> {}

  /** Reports which nodes serve iSCSI targets together. */
  @JsonTypeName("heads")
  record Heads() implements Query<IscsiHeadsStatus> {}

  /** Transfers this node's master role for each LUN to another node. */
  @JsonTypeName("failover")
  record Failover() implements NodeRequest<Outcome> {}

  /** Moves the master role for each LUN back to that LUN's preferred node. */
  @JsonTypeName("failback")
  record Failback() implements NodeRequest<Outcome> {}

  /**
   * Sets the preferred master node for an array that is served as a LUN. The node is identified by
   * its name or number.
   */
  @JsonTypeName("prefer")
  record Prefer(String array, String node) implements NodeRequest<Outcome> {
    public Prefer {
      ArrayNameValidator.check(array);
      checkNode(node);
    }
  }

  /**
   * A request to serve an array as a LUN again, even though the LUN's reservations have been lost.
   */
  @JsonTypeName("renew-lun")
  record RenewLun(String array) implements NodeRequest<Outcome> {
    public RenewLun {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Removes a node that no longer exists from the list of iSCSI heads (the nodes that serve
   * targets). The node is identified by its name or number.
   */
  @JsonTypeName("forget-head")
  record ForgetHead(String node) implements NodeRequest<Outcome> {
    public ForgetHead {
      checkNode(node);
    }
  }

  /** A human-readable description of what was done. */
  record Outcome(String text) {}

  private static void checkNode(String node) {
    requireNonNull(node, "no node given");
    checkArgument(!node.isEmpty(), "the name of a node is empty");
  }

  private static void checkDisk(String disk) {
    requireNonNull(disk, "no disk given");
    checkArgument(!disk.isEmpty(), "the name of a disk is empty");
    checkArgument(
        disk.startsWith("/") || disk.contains("://"),
        "disk %s is neither an absolute path nor a URL",
        disk);
  }
}
