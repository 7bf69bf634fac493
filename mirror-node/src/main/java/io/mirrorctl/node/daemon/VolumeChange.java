package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.core.env.Api;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * A {@link NodeRequest} that changes a volume or a pool. A pool is named {@code HOST:POOL}, or just
 * {@code POOL} if that is unambiguous. Nodes of earlier releases reject these requests.
 *
 * @param <A> the type of the node's response
 */
public sealed interface VolumeChange<A> extends NodeRequest.OfVolumes<A> {

  /**
   * Creates a volume, and starts it on this node. The other nodes follow.
   *
   * @param sizeBytes the size, which is rounded up to a multiple of 4096
   * @param members the number of copies
   * @param sectorBytes 512 or 4096, or 0 for the smallest size that the chosen pools allow
   * @param pools the pool of each copy, or an empty list to choose the pools automatically
   * @param coherent whether the requests of different nodes are serialized
   */
  @Api
  @JsonTypeName("create-volume")
  record Create(
      String array,
      long sizeBytes,
      int members,
      int sectorBytes,
      List<String> pools,
      boolean coherent)
      implements VolumeChange<Created> {
    public Create {
      ArrayNameValidator.check(array);
      pools = List.copyOf(pools);
      checkArgument(sizeBytes > 0, "the size must be positive, but is %s bytes", sizeBytes);
      checkArgument(members >= 1 && members <= 8, "a volume has 1 to 8 members, not %s", members);
      checkArgument(
          pools.isEmpty() || pools.size() == members,
          "%s members were requested, but %s pools are named; name one pool for each member",
          members,
          pools.size());
      checkArgument(
          sectorBytes == 0 || sectorBytes == 512 || sectorBytes == 4096,
          "the sector size of a volume must be 512 or 4096, not %s",
          sectorBytes);
    }

    /** Returns the request for a volume with two copies in automatically chosen pools. */
    public static Create of(String name, long sizeBytes) {
      return new Create(name, sizeBytes, 2, 0, List.of(), false);
    }

    /** Returns a copy with another number of copies. */
    public Create withMembers(int count) {
      return new Create(array, sizeBytes, count, sectorBytes, pools, coherent);
    }

    /** Returns a copy with a sector size of 512 or 4096 bytes. */
    public Create withSectorSize(int bytes) {
      return new Create(array, sizeBytes, members, bytes, pools, coherent);
    }

    /** Returns a copy that places one member in each of the given pools. */
    public Create withPools(String... names) {
      return new Create(array, sizeBytes, names.length, sectorBytes, List.of(names), coherent);
    }

    /** Returns a copy that sets whether the requests of different nodes are serialized. */
    public Create withCoherent(boolean value) {
      return new Create(array, sizeBytes, members, sectorBytes, pools, value);
    }
  }

  /**
   * A volume that has been created.
   *
   * @param existed whether an earlier request had already created it
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Created(
      String name,
      UUID uuid,
      long sizeBytes,
      int sectorBytes,
      List<PoolOverview.Member> members,
      boolean existed) {}

  /** Deletes a volume and its data, unless it is in use. */
  @JsonTypeName("delete-volume")
  record Delete(String array) implements VolumeChange<Deleted> {
    public Delete {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * A volume that has been deleted.
   *
   * @param pendingFiles the files that will be removed as soon as their pools allow it
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Deleted(String name, UUID uuid, List<String> pendingFiles) {}

  /** Deletes a file that is unclaimed or kept. */
  @JsonTypeName("delete-file")
  record DeleteFile(String pool, String file) implements VolumeChange<Outcome> {
    public DeleteFile {
      requireNonNull(pool, "no pool given");
      requireNonNull(file, "no file given");
    }
  }

  /** Adds a new file in a pool to a volume. */
  @JsonTypeName("add-file")
  record AddMember(String array, String pool) implements VolumeChange<ArrayDetail> {
    public AddMember {
      ArrayNameValidator.check(array);
      requireNonNull(pool, "no pool given");
    }
  }

  /** Replaces a member of a volume with a new file in a pool. */
  @JsonTypeName("replace-file")
  record ReplaceMember(String array, String disk, String pool)
      implements VolumeChange<ArrayDetail> {
    public ReplaceMember {
      ArrayNameValidator.check(array);
      requireNonNull(disk, "no disk given");
      requireNonNull(pool, "no pool given");
    }
  }

  /**
   * Starts to move all members out of a pool, and places no new ones there.
   *
   * @param cancel whether to use the pool again instead
   */
  @JsonTypeName("drain-pool")
  record Drain(String pool, boolean cancel) implements VolumeChange<Outcome> {
    public Drain {
      requireNonNull(pool, "no pool given");
    }
  }

  /** Starts a volume on this node from its files, with the options of {@link Assemble}. */
  @JsonTypeName("start-volume")
  record Start(String array, boolean run, boolean readOnly, boolean force, boolean coherent)
      implements VolumeChange<ArrayDetail> {
    public Start {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Makes one attempt to start each volume that is not running on this node.
   *
   * @param run whether to start a volume even if members are missing
   */
  @JsonTypeName("start-volumes")
  record StartAll(boolean run) implements VolumeChange<DiskScanResult> {}

  /**
   * Records unclaimed files as a volume again, and starts it.
   *
   * @param uuid the UUID of the array, which is required if several arrays have the name
   */
  @JsonTypeName("adopt-volume")
  record Adopt(String array, Optional<UUID> uuid) implements VolumeChange<ArrayDetail> {
    public Adopt {
      ArrayNameValidator.check(array);
      requireNonNull(uuid);
    }
  }
}
