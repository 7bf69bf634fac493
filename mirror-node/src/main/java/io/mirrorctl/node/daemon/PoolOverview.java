package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * The pools and volumes as one node last saw them. Only displays and checks that precede a command
 * use it, because it may be some seconds old.
 *
 * @param files the member files that no volume uses
 * @param snapshots the snapshots, including those of deleted volumes, the oldest first
 * @param schedules the schedules of the volumes that have or had one
 * @param copying the unfinished work on the copies of snapshots
 * @param replicas this site's sides of the replications
 */
@Api
@JsonIgnoreProperties(ignoreUnknown = true)
public record PoolOverview(
    List<Pool> pools,
    List<Volume> volumes,
    List<UnusedFile> files,
    List<SnapshotDetail> snapshots,
    List<SnapshotSchedule> schedules,
    List<SnapshotCopying> copying,
    List<ReplicaStatus> replicas) {
  public static final PoolOverview NONE = new PoolOverview(List.of(), List.of(), List.of());

  public PoolOverview {
    pools = List.copyOf(pools);
    volumes = List.copyOf(volumes);
    files = List.copyOf(files);
    snapshots = List.copyOf(snapshots);
    // Nodes of earlier releases omit these keys.
    schedules = schedules == null ? List.of() : List.copyOf(schedules);
    copying = copying == null ? List.of() : List.copyOf(copying);
    replicas = replicas == null ? List.of() : List.copyOf(replicas);
  }

  /** Creates an overview in which all snapshots have their copies. */
  public PoolOverview(
      List<Pool> pools,
      List<Volume> volumes,
      List<UnusedFile> files,
      List<SnapshotDetail> snapshots,
      List<SnapshotSchedule> schedules) {
    this(pools, volumes, files, snapshots, schedules, List.of(), List.of());
  }

  /** Creates an overview without schedules. */
  public PoolOverview(
      List<Pool> pools,
      List<Volume> volumes,
      List<UnusedFile> files,
      List<SnapshotDetail> snapshots) {
    this(pools, volumes, files, snapshots, List.of());
  }

  /** Creates an overview without snapshots. */
  public PoolOverview(List<Pool> pools, List<Volume> volumes, List<UnusedFile> files) {
    this(pools, volumes, files, List.of());
  }

  /**
   * A pool.
   *
   * @param name the name that commands accept, such as {@code h1:sdb}
   * @param space the space, which is unknown while the pool is unavailable
   * @param fault why the pool is unavailable
   * @param draining whether an operator has ordered its members to be moved away
   * @param duplicate whether another pool has the same UUID, so that neither accepts changes
   * @param lasting whether the pool has been unavailable for longer than a brief error explains
   * @param unreachable whether the pool's server does not answer, so that its disk may be sound
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Pool(
      String name,
      UUID uuid,
      Optional<Space> space,
      Optional<String> fault,
      boolean draining,
      boolean duplicate,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean lasting,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean unreachable) {

    /** Creates a pool whose server answers. */
    public Pool(
        String name,
        UUID uuid,
        Optional<Space> space,
        Optional<String> fault,
        boolean draining,
        boolean duplicate) {
      this(name, uuid, space, fault, draining, duplicate, false, false);
    }

    /** Returns {@code available}, {@code draining}, {@code duplicate} or {@code unavailable}. */
    public String state() {
      return fault.isPresent()
          ? "unavailable"
          : duplicate ? "duplicate" : draining ? "draining" : "available";
    }
  }

  /**
   * The space of a pool.
   *
   * @param usedBytes the storage that member files and all other files occupy
   * @param promisedBytes the total size of the member files, which are sparse, and what snapshots
   *     can retain
   * @param promiseLimitBytes the largest total size of member files that the pool accepts
   * @param shortfallBytes the space that is missing to overwrite all volumes, if a pool without
   *     overcommitment lacks any
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Space(
      long capacityBytes,
      long usedBytes,
      long promisedBytes,
      long promiseLimitBytes,
      OptionalLong shortfallBytes) {

    /** Creates the space of a pool that can keep its promises. */
    public Space(long capacityBytes, long usedBytes, long promisedBytes, long promiseLimitBytes) {
      this(capacityBytes, usedBytes, promisedBytes, promiseLimitBytes, OptionalLong.empty());
    }

    /** Returns the share of the capacity that is in use, from 0 to 1. */
    public double usedShare() {
      return capacityBytes == 0 ? 1 : (double) usedBytes / capacityBytes;
    }
  }

  /**
   * A volume.
   *
   * @param obstacle what keeps the volume from starting, or from regaining a copy automatically
   * @param replacing whether a new copy is being rebuilt, or waits for its turn
   * @param flawed whether the in-sync copies have errors, so that a lost one may have better data
   * @param claim the Kubernetes claim for which the volume was created, as {@code NAMESPACE/NAME}
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Volume(
      String name,
      List<Member> members,
      Optional<Obstacle> obstacle,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean replacing,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean flawed,
      @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<String> claim) {
    public Volume {
      members = List.copyOf(members);
    }

    /** Creates a volume without a claim. */
    public Volume(
        String name,
        List<Member> members,
        Optional<Obstacle> obstacle,
        boolean replacing,
        boolean flawed) {
      this(name, members, obstacle, replacing, flawed, Optional.empty());
    }

    /** Creates a volume that is not getting a new copy. */
    public Volume(String name, List<Member> members, Optional<Obstacle> obstacle) {
      this(name, members, obstacle, false, false);
    }

    /** Returns the names of the pools that hold the members. */
    public List<String> pools() {
      return members.stream().map(Member::pool).distinct().toList();
    }
  }

  /**
   * A member file of a volume.
   *
   * @param disk the path or URL under which the array knows the file
   * @param snapshotBytes about what a snapshot would add to the promises of the pool now, if the
   *     pool has measured it
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Member(String pool, String disk, OptionalLong snapshotBytes) {

    /** Creates a member that has not been measured. */
    public Member(String pool, String disk) {
      this(pool, disk, OptionalLong.empty());
    }
  }

  /**
   * Something that a volume waits for.
   *
   * @param reason a human-readable clause
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Obstacle(Kind kind, String reason) {
    /** The kinds of obstacles, the most important first. */
    public enum Kind {
      /** Unclaimed files with another UUID have the volume's name, so it does not start. */
      NAMESAKE,
      /** An interrupted create needs an unavailable pool. */
      CREATE,
      /** A lost copy is due to be replaced, but no pool can take it. */
      NO_POOL,
      /** An interrupted grow needs all members. */
      GROW,
      /** A lost copy is not replaced automatically. */
      OPERATOR,
      /** The last step has failed, and is retried. */
      FAILED_STEP
    }
  }

  /**
   * A member file that no volume uses.
   *
   * @param volume the name of the volume for which the file was created
   * @param state {@code unclaimed} if no record lists the file, {@code kept} if it was replaced but
   *     may still be needed, or {@code trash} if it will be removed automatically
   * @param reason why the file has not been removed, as a human-readable clause
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record UnusedFile(
      String pool, String file, String volume, long usedBytes, String state, String reason) {
    public static final String UNCLAIMED = "unclaimed";
    public static final String KEPT = "kept";
    public static final String TRASH = "trash";

    /** Returns the name that {@code delete} accepts. */
    public String name() {
      return pool + "/" + file;
    }
  }

  /** Returns the volume with the given name. */
  public Optional<Volume> volume(String name) {
    return volumes.stream().filter(volume -> volume.name().equals(name)).findFirst();
  }

  /** Returns the names of the volumes that have a member in a pool. */
  public List<String> volumesIn(Pool pool) {
    return volumes.stream()
        .filter(volume -> volume.pools().contains(pool.name()))
        .map(Volume::name)
        .toList();
  }

  /** Returns the finished snapshots that have a copy in a pool. */
  public List<SnapshotDetail> snapshotsIn(Pool pool) {
    return snapshots.stream().filter(snapshot -> snapshot.hasCopyIn(pool.name())).toList();
  }

  /** Returns the snapshots that were taken of volumes with the given name. */
  public List<SnapshotDetail> snapshotsOf(String volume) {
    return snapshots.stream().filter(snapshot -> snapshot.volume().equals(volume)).toList();
  }

  /** Returns the schedule of a volume. */
  public Optional<SnapshotSchedule> scheduleOf(String volume) {
    return schedules.stream().filter(schedule -> schedule.volume().equals(volume)).findFirst();
  }

  /** Returns the names of the snapshots that could not be read without the given pools. */
  public List<String> snapshotsDependingOn(List<String> poolNames) {
    return snapshots.stream()
        .filter(snapshot -> snapshot.dependsOn(poolNames))
        .map(SnapshotDetail::name)
        .toList();
  }

  /** Lists names in a sentence, and abbreviates a long list. */
  @Internal
  public static String abbreviate(List<String> names) {
    int shown = 5;
    return names.size() <= shown + 1
        ? String.join(", ", names)
        : "%s and %d more"
            .formatted(String.join(", ", names.subList(0, shown)), names.size() - shown);
  }
}
