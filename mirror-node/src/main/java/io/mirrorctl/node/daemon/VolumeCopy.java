package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.core.env.Api;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * A {@link NodeRequest} that copies the data of a snapshot or a raw image. It has no time limit,
 * and is cancelled if the client disconnects. Nodes of earlier releases reject these requests.
 *
 * @param <A> the type of the node's response
 */
public sealed interface VolumeCopy<A> extends NodeRequest.OfVolumes<A> {

  /**
   * The volume that a clone or an import creates.
   *
   * @param sizeBytes a size that is at least that of the source, or 0 for the size of the source
   * @param members the number of copies. If fewer pools can take one, the volume starts degraded
   * @param sectorBytes 512 or 4096, or 0 for that of the source; an image that shows none gets 512
   * @param pools the pool of each copy, or an empty list to choose the pools automatically
   * @param coherent whether the requests of different nodes are serialized
   */
  @Api
  record Target(
      String name,
      long sizeBytes,
      int members,
      int sectorBytes,
      List<String> pools,
      boolean coherent) {
    public Target {
      pools = List.copyOf(pools);
      VolumeChange.Create _ =
          new VolumeChange.Create(
              name, sizeBytes == 0 ? 1 : sizeBytes, members, sectorBytes, pools, coherent);
    }

    /** Returns a volume like its source, with two copies in automatically chosen pools. */
    public static Target of(String name) {
      return new Target(name, 0, 2, 0, List.of(), false);
    }

    /** Returns a copy with a size, whose part after the source reads as zeroes. */
    public Target withSize(long bytes) {
      return new Target(name, bytes, members, sectorBytes, pools, coherent);
    }

    /** Returns a copy with another number of copies. */
    public Target withMembers(int count) {
      return new Target(name, sizeBytes, count, sectorBytes, pools, coherent);
    }

    /** Returns a copy with a sector size of 512 or 4096 bytes. */
    public Target withSectorSize(int bytes) {
      return new Target(name, sizeBytes, members, bytes, pools, coherent);
    }

    /** Returns a copy that places one member in each of the given pools. */
    public Target withPools(String... names) {
      return new Target(name, sizeBytes, names.length, sectorBytes, List.of(names), coherent);
    }

    /** Returns a copy that sets whether the requests of different nodes are serialized. */
    public Target withCoherent(boolean value) {
      return new Target(name, sizeBytes, members, sectorBytes, pools, value);
    }
  }

  /** The progress that the node reports. */
  record Progress(long doneBytes, long totalBytes) {}

  /** Opens a snapshot for one attachment on this host, which must connect within two minutes. */
  @JsonTypeName("attach-snapshot")
  record Attach(SnapshotName snapshot) implements VolumeCopy<Attachable> {
    public Attach {
      requireNonNull(snapshot, "no snapshot given");
    }
  }

  /** The NBD URL at which a snapshot can be attached. */
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Attachable(String url) {}

  /** Creates a volume from a snapshot, and starts it on this node. */
  @JsonTypeName("clone-snapshot")
  record Clone(Target volume, SnapshotName snapshot) implements VolumeCopy<Filled> {
    public Clone {
      requireNonNull(volume, "no volume given");
      requireNonNull(snapshot, "no snapshot given");
    }
  }

  /**
   * Creates a volume from a raw image, and starts it on this node. The client sends the image after
   * the node's first progress report.
   *
   * @param dataBytes the most that the image has apart from blocks of zeroes, or 0 if that is
   *     unknown. Only pools with room for it are chosen
   */
  @JsonTypeName("import-image")
  record Import(
      Target volume, long imageBytes, @JsonInclude(JsonInclude.Include.NON_DEFAULT) long dataBytes)
      implements VolumeCopy<Filled> {
    public Import {
      requireNonNull(volume, "no volume given");
      checkArgument(imageBytes > 0, "the image is empty");
      checkArgument(
          dataBytes >= 0 && dataBytes <= imageBytes,
          "the amount of data must be between 0 and the size of the image");
    }

    /** Creates the request for an image with an unknown amount of data. */
    public Import(Target volume, long imageBytes) {
      this(volume, imageBytes, 0);
    }
  }

  /**
   * A volume that a clone or an import has created.
   *
   * @param missingMembers the number of copies that are added as soon as a pool can take them
   * @param faults describes each copy of the snapshot in which a fault was found and bypassed
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Filled(VolumeChange.Created volume, int missingMembers, List<String> faults) {}

  /** Sends the verified image of a snapshot to the client, after one progress report. */
  @JsonTypeName("export-snapshot")
  record Export(SnapshotName snapshot) implements VolumeCopy<Exported> {
    public Export {
      requireNonNull(snapshot, "no snapshot given");
    }
  }

  /**
   * Works like {@link Export}, but sends only the clusters that differ from another snapshot of the
   * volume. It sends each of them whole, even if it contains only zeroes.
   */
  @JsonTypeName("export-changes")
  record ExportChanges(SnapshotName snapshot, UUID base) implements VolumeCopy<Exported> {
    /** The size of a cluster. Only the last cluster of a snapshot can be shorter. */
    public static final int CLUSTER_BYTES = 16 << 10;

    public ExportChanges {
      requireNonNull(snapshot, "no snapshot given");
      requireNonNull(base, "no base given");
    }

    /** Returns the message for a base that cannot be used. */
    public static String refusal(String snapshot, String reason) {
      return "%s cannot be exported as an increment: %s. To start a new chain with a full export, omit --since"
          .formatted(snapshot, reason);
    }
  }

  /**
   * A qcow2 file that an export has written.
   *
   * @param hashPath the file for {@code sha256sum -c}, which belongs beside the qcow2 file
   * @param fileBytes the length of the qcow2 file
   * @param increment the number of earlier files that a restore needs, which is 0 for a full backup
   * @param backingFile the name of the previous file of the chain
   * @param existed whether both files already existed, and were only verified
   */
  @Api
  record Backup(
      Exported snapshot,
      Path path,
      Path hashPath,
      String sha256,
      long fileBytes,
      int increment,
      Optional<String> backingFile,
      boolean existed) {}

  /**
   * A snapshot that has been exported completely.
   *
   * @param sectorBytes the sector size, which a raw image does not record
   * @param faults describes each copy of the snapshot in which a fault was found and bypassed
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Exported(UUID uuid, long sizeBytes, int sectorBytes, List<String> faults) {}
}
