package io.mirrorctl.volume.restore;

import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.core.copy.MemberFiller;
import io.mirrorctl.core.copy.SnapshotCopy;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.lifecycle.VolumeContent;
import io.mirrorctl.volume.lifecycle.VolumeCreator;
import io.mirrorctl.volume.snapshot.PooledCopy;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.space.CopyMeter;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * Reads snapshots, and creates volumes from snapshots and raw images; see docs/protocols/copies.md.
 * A copy holds no lock, and takes as long as it needs.
 *
 * <p>In the {@link VolumeRequest} of a clone or an import, a size of 0 stands for that of the
 * source. If too few pools can take a member, the volume starts degraded.
 *
 * <p>Threading: any thread. All methods block.
 */
public final class VolumeCopies {
  private static final System.Logger LOG = System.getLogger(VolumeCopies.class.getName());

  /**
   * A snapshot to read.
   *
   * @param localHost the host whose copy is the cheapest to read
   */
  public record Source(String volume, String name, String localHost) {}

  /** The outcome of a clone, with the faults that were found in the copies of the snapshot. */
  public record Cloned(CreatedVolume volume, List<CopyFault> faults) {}

  /** The receiver of a clone's progress. An exception cancels the clone. */
  @FunctionalInterface
  public interface Progress {
    void report(long doneBytes, long totalBytes) throws IOException;
  }

  /** A snapshot's reader, and its copies by pool. */
  private record Opened(SnapshotReader reader, Map<UUID, SnapshotCopy> copies) {}

  private final VolumeContext context;
  private final VolumeCreator creator;
  private final Snapshots snapshots;

  public VolumeCopies(VolumeContext context, VolumeCreator creator, Snapshots snapshots) {
    this.context = context;
    this.creator = creator;
    this.snapshots = snapshots;
  }

  public SnapshotChecker checker() {
    return new SnapshotChecker(context, snapshots);
  }

  /** Opens a ready snapshot, which cannot be deleted until the reader is closed. */
  public SnapshotReader open(Source source) throws IOException {
    return openCopies(source).reader();
  }

  private Opened openCopies(Source source) throws IOException {
    SnapshotInfo snapshot = snapshots.ready(source.volume(), source.name());
    SnapshotId id = snapshot.record().id();
    List<SnapshotInfo.Copy> present = new ArrayList<>(snapshot.presentCopies());
    present.sort(Comparator.comparing(copy -> !copy.label().startsWith(source.localHost() + ":")));
    Map<UUID, SnapshotCopy> copies = new LinkedHashMap<>();
    for (SnapshotInfo.Copy copy : present) {
      copies.put(
          copy.pool(), new PooledCopy(id, copy, context.pools(), snapshots.damage()).forReader());
    }
    return new Opened(new SnapshotReader(id, List.copyOf(copies.values()), context.env()), copies);
  }

  private Pool pool(UUID uuid) throws PoolException {
    return context.pools().usable(uuid).pool();
  }

  /** Creates an independent volume with the verified data and the sector size of a snapshot. */
  public Cloned cloneSnapshot(
      VolumeRequest request, Source source, Progress progress, boolean dryRun) throws IOException {
    Opened snapshot = openCopies(source);
    try (SnapshotReader reader = snapshot.reader()) {
      SnapshotDescription original = reader.description();
      if (request.sectorBytes() != 0 && request.sectorBytes() != original.sectorBytes()) {
        throw ArrayException.failed(
            "%s has sectors of %d bytes, which a clone keeps; omit --sector-size"
                .formatted(original.id().label(), original.sectorBytes()));
      }
      var content =
          new VolumeContent(
              snapshot.copies().keySet(),
              dataBytesOf(snapshot),
              Optional.empty(),
              ownership -> fillClone(ownership, snapshot, progress, false));
      CreatedVolume volume =
          creator.create(
              fitted(request, original.sizeBytes(), original.sectorBytes()), content, dryRun);
      return new Cloned(volume, reader.faults());
    }
  }

  /**
   * Creates the volume that continues a replica from one of its snapshots. If the copies have no
   * known fault, the volume gets their blocks and their checksums without reading the data.
   */
  public CreatedVolume continueSeries(SnapshotInfo received, int members, Progress progress)
      throws IOException {
    SnapshotRecord record = received.record();
    Opened snapshot = openCopies(new Source(record.volume(), record.uuid().toString(), ""));
    try (SnapshotReader reader = snapshot.reader()) {
      boolean isIntact = !received.intactCopies().isEmpty();
      var content =
          new VolumeContent(
              (isIntact ? received.intactCopies() : received.presentCopies())
                  .stream().map(SnapshotInfo.Copy::pool).collect(Collectors.toSet()),
              0,
              Optional.of(record.array()),
              ownership -> fillClone(ownership, snapshot, progress, isIntact));
      var request = new VolumeRequest(record.volume(), 0, members, 0, List.of(), false);
      SnapshotDescription image = reader.description();
      return creator.create(
          fitted(request, image.sizeBytes(), image.sectorBytes()), content, false);
    }
  }

  /** Returns what a pool without the snapshot has to store, or 0 if there is no such pool. */
  private long dataBytesOf(Opened snapshot) {
    return context.pools().cached().all().stream()
            .allMatch(pool -> snapshot.copies().containsKey(pool.pool().uuid()))
        ? 0
        : snapshot.reader().dataBytes();
  }

  /**
   * Creates a volume from a raw image, with sectors of 512 bytes unless the request has a size.
   *
   * @param dataBytes the most that the image has apart from zeroes, or 0 if that is unknown
   * @param image is read only after all checks have passed, and not in a dry run
   */
  public CreatedVolume importImage(
      VolumeRequest request, long imageBytes, long dataBytes, ImageSource image, boolean dryRun)
      throws IOException {
    int sectorBytes = request.sectorBytes() == 0 ? 512 : request.sectorBytes();
    var content =
        new VolumeContent(
            Set.of(),
            dataBytes,
            Optional.empty(),
            ownership -> fill(ownership, image, Map.of(), Set.of()));
    return creator.create(fitted(request, imageBytes, sectorBytes), content, dryRun);
  }

  private static VolumeRequest fitted(VolumeRequest request, long sourceBytes, int sectorBytes)
      throws ArrayException {
    if (request.sizeBytes() != 0 && request.sizeBytes() < sourceBytes) {
      throw ArrayException.failed(
          "the source has %s (%d bytes), which does not fit into a volume of %s; omit --size, or choose a larger one"
              .formatted(
                  ByteSize.format(sourceBytes), sourceBytes, ByteSize.format(request.sizeBytes())));
    }
    return new VolumeRequest(
        request.name(),
        request.sizeBytes() == 0
            ? Math.max(sourceBytes, VolumeLayout.MIN_BYTES)
            : request.sizeBytes(),
        request.members(),
        sectorBytes,
        request.pools(),
        request.coherent(),
        request.preferredHost(),
        request.origin());
  }

  private void fillClone(
      VolumeRecords.Ownership ownership, Opened snapshot, Progress progress, boolean mayTrust)
      throws IOException {
    SnapshotDescription original = snapshot.reader().description();
    Map<VolumeFile, SnapshotCopy> shared = new LinkedHashMap<>();
    Set<VolumeFile> spoiled = new LinkedHashSet<>();
    for (VolumeFile file : ownership.record().memberFiles()) {
      SnapshotCopy copy = snapshot.copies().get(file.pool());
      if (copy != null && share(ownership, original, file, progress)) {
        shared.put(file, copy);
      } else if (copy != null) {
        spoiled.add(file);
      }
    }
    SnapshotReader reader = snapshot.reader();
    if (mayTrust
        && reader.isCombined()
        && reader.faults().isEmpty()
        && shared.size() == ownership.record().memberFiles().size()) {
      VolumeRecord record = ownership.record();
      try (Closer open = Closer.create()) {
        MemberFiller.adopt(
            openMembers(record, shared, open),
            layoutOf(record),
            record.uuid(),
            reader,
            context.env());
      }
      return;
    }
    ImageSource reporting =
        sink ->
            snapshot
                .reader()
                .transferTo((offset, data) -> {
                  progress.report(offset + data.remaining(), original.sizeBytes());
                  sink.accept(offset, data);
                });
    fill(ownership, reporting, shared, spoiled);
  }

  /** Clones an image into a file of the same pool, and returns false if the pool has refused. */
  private boolean share(
      VolumeRecords.Ownership ownership,
      SnapshotDescription image,
      VolumeFile file,
      Progress progress)
      throws IOException {
    long dataOffset = layoutOf(ownership.record()).dataOffsetBytes();
    try {
      for (long next = 0; next < image.sizeBytes(); ) {
        checkWanted(ownership);
        progress.report(0, image.sizeBytes());
        long from = next;
        next =
            context
                .pools()
                .call(
                    file.pool(),
                    pool ->
                        pool.images()
                            .cloneInto(
                                image.id(), file.fileName().asTemporary(), dataOffset, from));
        if (next <= from) {
          // The image is truncated, and the verification supplies the rest from another copy.
          break;
        }
      }
      return true;
    } catch (PoolException e) {
      // After any other failure, the request may still be running, and overwrite verified data.
      if (e.reason() != PoolException.Reason.FAILED
          && e.reason() != PoolException.Reason.NO_SUCH_FILE
          && e.reason() != PoolException.Reason.INVALID
          && e.reason() != PoolException.Reason.NOT_SUPPORTED) {
        throw e;
      }
      LOG.log(
          Level.WARNING,
          "{0} is copied instead of shared: {1}",
          image.id().label(),
          e.getMessage());
      return false;
    }
  }

  /**
   * Fills and verifies the temporary files.
   *
   * @param shared the files that already share the blocks of a snapshot's copy
   * @param spoiled the files that hold an unknown part of a copy, and are erased first
   */
  private void fill(
      VolumeRecords.Ownership ownership,
      ImageSource image,
      Map<VolumeFile, SnapshotCopy> shared,
      Set<VolumeFile> spoiled)
      throws IOException {
    VolumeRecord record = ownership.record();
    VolumeLayout layout = layoutOf(record);
    try (Closer open = Closer.create()) {
      List<MemberFiller.Member> members = openMembers(record, shared, open);
      for (VolumeFile file : spoiled) {
        members
            .get(record.memberFiles().indexOf(file))
            .device()
            .writeZeroes(layout.dataOffsetBytes(), layout.sizeBytes(), WriteOption.NONE);
      }
      MemberFiller.fill(
          members,
          layout,
          record.uuid(),
          sink ->
              image.transferTo(whileWanted(ownership, whileFitting(record, shared.keySet(), sink))),
          context.env());
    }
  }

  private List<MemberFiller.Member> openMembers(
      VolumeRecord record, Map<VolumeFile, SnapshotCopy> shared, Closer open) throws IOException {
    List<MemberFiller.Member> members = new ArrayList<>();
    for (VolumeFile file : record.memberFiles()) {
      members.add(
          new MemberFiller.Member(
              open.register(
                  pool(file.pool())
                      .open(file.fileName().asTemporary(), new DeviceAccess.Exclusive())),
              Optional.ofNullable(shared.get(file)).map(copy -> copy::reportDamage)));
    }
    return members;
  }

  /** Ends a copy before it fills the pool of a file that shares no blocks. */
  private ImageSink whileFitting(VolumeRecord record, Set<VolumeFile> shared, ImageSink sink) {
    List<CopyMeter> meters =
        record.memberFiles().stream()
            .filter(file -> !shared.contains(file))
            .map(file -> new CopyMeter(context, file.pool(), CopyMeter.Target.NEW_FILE))
            .toList();
    return (offset, data) -> {
      for (CopyMeter meter : meters) {
        Optional<String> refusal = meter.refusal(data.remaining(), record.sizeBytes(), () -> {});
        if (refusal.isPresent()) {
          throw ArrayException.failed(
                  "%s was not created, because %s; free space in that pool, or choose other pools"
                      .formatted(record.name(), refusal.get()))
              .exceeding(ArrayException.Limit.CAPACITY);
        }
      }
      sink.accept(offset, data);
    };
  }

  private ImageSink whileWanted(VolumeRecords.Ownership ownership, ImageSink sink) {
    return (offset, data) -> {
      checkWanted(ownership);
      sink.accept(offset, data);
    };
  }

  /** Ends a copy whose volume has been deleted, or whose node has left the cluster. */
  private void checkWanted(VolumeRecords.Ownership ownership) throws IOException {
    ownership.check();
    if (context
        .records()
        .cached()
        .find(ownership.record().uuid())
        .filter(VolumeRecord::exists)
        .isEmpty()) {
      // The cached records can be outdated, so the stored record decides.
      ownership.change(now -> now);
    }
  }

  private VolumeLayout layoutOf(VolumeRecord record) {
    return new VolumeLayout(record.sizeBytes(), context.slots());
  }
}
