package io.mirrorctl.volume.lifecycle;

import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.NewVolume;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.SuperblockArrayName;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.space.CopyAdmission;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.Fills;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.PoolSurvey;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Copy;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import io.mirrorctl.volume.state.VolumeRequest;
import io.mirrorctl.volume.state.VolumeSizes;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * Creates volumes, and finishes or discards those whose creation was interrupted.
 *
 * <p>Only the thread that has recorded a new UUID ever formats its files, because a late superblock
 * write would destroy data. An interrupted create discards only temporary names, because a restored
 * store can show a volume that has been used as being created.
 */
public final class VolumeCreator {
  private static final System.Logger LOG = System.getLogger(VolumeCreator.class.getName());
  private static final int MAX_MEMBERS = 8;

  /** How long a failed create waits for the removal of its files. */
  private static final Duration CLEANUP_TIMEOUT = Duration.ofSeconds(5);

  private final VolumeContext context;
  private final VolumeRecords records;
  private final PoolInventory pools;
  private final VolumeDeleter deleter;
  private final CopyAdmission admission;

  public VolumeCreator(VolumeContext context, VolumeDeleter deleter, CopyAdmission admission) {
    this.context = context;
    this.records = context.records();
    this.pools = context.pools();
    this.deleter = deleter;
    this.admission = admission;
  }

  /** Implements {@link Volumes#create}. */
  public CreatedVolume create(VolumeRequest request, boolean dryRun) throws IOException {
    return create(request, Optional.empty(), dryRun);
  }

  /** Creates a volume with data. An existing volume is refused, because its data may differ. */
  public CreatedVolume create(VolumeRequest request, VolumeContent content, boolean dryRun)
      throws IOException {
    return create(request, Optional.of(content), dryRun);
  }

  private CreatedVolume create(
      VolumeRequest request, Optional<VolumeContent> content, boolean dryRun) throws IOException {
    long size = validate(request);
    while (true) {
      Optional<VolumeRecord> existing = records.latest().named(request.name());
      Optional<CreatedVolume> created = Optional.empty();
      if (existing.isEmpty()) {
        awaitAbandonedFiles(request.name());
        created = createNew(request, size, content, dryRun);
      } else if (existing.get().state() == State.READY || dryRun) {
        if (content.isPresent()) {
          throw ArrayException.failed(
              "a volume named %s already exists, and --from never replaces one; use another name"
                  .formatted(request.name()));
        }
        created = Optional.of(repeated(request, size, existing.get()));
      } else {
        awaitOutcome(existing.get());
      }
      if (created.isPresent()) {
        return created.get();
      }
    }
  }

  /** Implements {@link Volumes#findComplete}. */
  public Optional<VolumeRecord> findComplete(String name) throws IOException {
    while (true) {
      Optional<VolumeRecord> existing = records.latest().named(name);
      if (existing.isEmpty() || existing.get().state() == State.READY) {
        return existing;
      }
      awaitOutcome(existing.get());
    }
  }

  private void awaitOutcome(VolumeRecord creating) throws IOException {
    var _ = pools.refresh();
    try (var ownership = records.own(creating, VolumeRecords.COMMAND_TIMEOUT)) {
      resolve(ownership);
    }
  }

  /** Waits briefly for the space of an interrupted attempt, so that the placement can use it. */
  private void awaitAbandonedFiles(String name) throws IOException {
    for (VolumeRecord record : records.current().all()) {
      if (record.name().equals(name)
          && record.trash().stream().anyMatch(entry -> entry.reason() == Reason.ABANDONED)) {
        var _ = deleter.awaitRemoval(record.uuid(), CLEANUP_TIMEOUT);
      }
    }
  }

  private static long validate(VolumeRequest request) throws ArrayException {
    Optional<String> badName = SuperblockArrayName.validationError(request.name());
    if (badName.isPresent()) {
      throw ArrayException.failed(badName.get());
    }
    if (request.members() < 1 || request.members() > MAX_MEMBERS) {
      throw ArrayException.failed("a volume has 1 to %d members".formatted(MAX_MEMBERS));
    }
    if (!List.of(0, 512, 4096).contains(request.sectorBytes())) {
      throw ArrayException.failed("the sector size of a volume must be 512 or 4096");
    }
    return VolumeSizes.checked(request.sizeBytes());
  }

  private CreatedVolume repeated(VolumeRequest request, long size, VolumeRecord record)
      throws ArrayException {
    List<String> labels = labelsOf(record);
    long members = record.files().stream().filter(copy -> copy.replaces().isEmpty()).count();
    if (record.sizeBytes() != size
        || members != request.members()
        || (request.sectorBytes() != 0 && request.sectorBytes() != record.sectorBytes())
        || !labels.containsAll(request.pools())) {
      throw ArrayException.failed(
          "a volume named %s already exists, with a size of %s and %d-byte sectors in %s; use another name"
              .formatted(
                  record.name(),
                  ByteSize.format(record.sizeBytes()),
                  record.sectorBytes(),
                  String.join(", ", labels)));
    }
    return new CreatedVolume(record, true, labels);
  }

  private List<String> labelsOf(VolumeRecord record) {
    PoolListings listings = pools.cached();
    return record.memberFiles().stream().map(file -> listings.label(file.pool())).toList();
  }

  /** Creates a volume, or returns empty if another command has taken the name in the meantime. */
  private Optional<CreatedVolume> createNew(
      VolumeRequest request, long size, Optional<VolumeContent> content, boolean dryRun)
      throws IOException {
    records.readDrainedPools();
    PoolSurvey survey = PoolSurvey.take(context);
    try {
      context.host().checkNewVolume(request.name());
    } catch (IOException e) {
      if (records.latest().named(request.name()).isPresent()) {
        return Optional.empty();
      }
      throw e;
    }
    UUID uuid =
        content
            .flatMap(VolumeContent::series)
            .map(series -> ReplicaIds.newVolumeOf(series, context.env().random()))
            .orElseGet(context.env()::randomUuid);
    NamesakeRule.checkUnavailablePools(context, request.name(), uuid, survey, "use another name");
    try (var ownership = records.ownNew(uuid)) {
      Optional<VolumeRecord> planned =
          records.locked(current -> {
            if (current.named(request.name()).isPresent()) {
              return Optional.empty();
            }
            records.readFills(current);
            VolumeRecord record = plan(request, uuid, size, content, survey, current);
            if (!dryRun) {
              if (content.isPresent()) {
                records.addFills(current, fillsOf(record, content.get()));
              }
              ownership.insert(current, record);
              // No file exists yet, so a volume that misses this step is discarded.
              if (request.origin().isPresent()) {
                records.setOrigin(uuid, request.origin());
              }
            }
            return Optional.of(record);
          });
      if (planned.isPresent() && !dryRun) {
        planned = Optional.of(build(ownership, content));
      }
      return planned.map(record -> new CreatedVolume(record, false, labelsOf(record)));
    } catch (IOException e) {
      try {
        var _ = deleter.awaitRemoval(uuid, CLEANUP_TIMEOUT);
      } catch (IOException cleanupFailure) {
        e.addSuppressed(cleanupFailure);
      }
      throw e;
    } finally {
      if (content.isPresent() && !dryRun) {
        records.dropFills(uuid);
      }
    }
  }

  private List<Fills.Fill> fillsOf(VolumeRecord record, VolumeContent content)
      throws ArrayException {
    MemberFileSize size = VolumeSizes.ofFile(record.sizeBytes(), context.slots());
    return record.memberFiles().stream()
        .map(file -> new Fills.Fill(file, content.expectedBytes(file.pool(), size)))
        .filter(fill -> fill.bytes() > 0)
        .toList();
  }

  private VolumeRecord plan(
      VolumeRequest request,
      UUID uuid,
      long size,
      Optional<VolumeContent> content,
      PoolSurvey survey,
      VolumeRecords.View current)
      throws IOException {
    String name = request.name();
    checkLimit(name, current);
    boolean isPromotion = content.flatMap(VolumeContent::series).isPresent();
    if (!isPromotion && records.readReplication().replica(name).isPresent()) {
      throw ArrayException.failed(
          "%1$s is a replica; use another name, or make it a volume with mirrorctl promote %1$s"
              .formatted(name));
    }
    NamesakeRule.checkCreate(name, uuid, survey.unclaimed(current), survey.pools());
    MemberFileSize file = VolumeSizes.ofFile(size, context.slots());
    var need =
        new Placement.Need(
            file.bytes(),
            request.sectorBytes(),
            pool ->
                isPromotion && !content.orElseThrow().preferredPools().contains(pool.pool().uuid())
                    ? Optional.of(pool.pool().label() + " has no intact copy of the snapshot")
                    : content
                        .map(data -> data.expectedBytes(pool.pool().uuid(), file))
                        .flatMap(bytes ->
                            admission.lackOfRoom(
                                pool, file.bytes(), bytes, survey.pools(), current)));
    List<PoolState> chosen =
        new Placement(survey.pools(), current, context.host().cluster().isPresent())
            .forNewVolume(
                request,
                need,
                content.map(VolumeContent::preferredPools).orElse(Set.of()),
                content.isPresent() && request.origin().isEmpty() ? 1 : request.members());
    int poolSectorBytes =
        chosen.stream()
            .mapToInt(pool -> pool.status().orElseThrow().sectorBytes())
            .max()
            .orElseThrow();
    return new VolumeRecord(
        name,
        uuid,
        State.CREATING,
        size,
        request.sectorBytes() == 0 ? poolSectorBytes : request.sectorBytes(),
        false,
        request.coherent(),
        VolumeRecord.NO_OWNER,
        Stream.concat(
                chosen.stream().map(pool -> pool.pool().uuid()),
                Collections.nCopies(request.members() - chosen.size(), VolumeFile.NO_POOL).stream())
            .map(pool -> Copy.of(context.newFile(name, uuid, pool)))
            .toList(),
        List.of());
  }

  /** Refuses a further volume if the limit has been reached. */
  static void checkLimit(String name, VolumeRecords.View current) throws ArrayException {
    if (current.all().stream().filter(VolumeRecord::exists).count() >= VolumeLimits.MAX_VOLUMES) {
      throw ArrayException.failed(
              "%s cannot be added, because the limit of %d volumes has been reached; delete a volume first"
                  .formatted(name, VolumeLimits.MAX_VOLUMES))
          .exceeding(ArrayException.Limit.CAPACITY);
    }
  }

  private VolumeRecord build(VolumeRecords.Ownership ownership, Optional<VolumeContent> content)
      throws IOException {
    VolumeRecord record = ownership.record();
    try {
      MemberFileSize size = VolumeSizes.ofFile(record.sizeBytes(), context.slots());
      for (VolumeFile file : record.memberFiles()) {
        ownership.check();
        pools.run(file.pool(), pool -> pool.create(file.fileName().asTemporary(), size));
      }
      if (content.isPresent()) {
        content.get().filler().fill(ownership);
      }
      ownership.check();
      format(record, content.isPresent());
      // A volume that was deleted in the meantime must not get final names.
      ownership.change(now -> now);
    } catch (IOException e) {
      try {
        ownership.change(VolumeCreator::discarded);
      } catch (IOException discardFailure) {
        e.addSuppressed(discardFailure);
      }
      // No file has its final name, so the loop also discards the volume.
      throw WorkState.ENDED.mark(e);
    }
    return WorkState.UNKNOWN.ifFails(() -> publish(ownership, record));
  }

  private VolumeRecord publish(VolumeRecords.Ownership ownership, VolumeRecord record)
      throws IOException {
    // The order of the renames matters to resolve.
    for (VolumeFile file : record.memberFiles()) {
      ownership.check();
      pools.run(file.pool(), pool -> pool.rename(file.fileName().asTemporary(), file.fileName()));
    }
    return ownership.change(now -> now.withState(State.READY).withOwner(VolumeRecord.NO_OWNER));
  }

  private void format(VolumeRecord record, boolean filled) throws IOException {
    var volume =
        new NewVolume(
            record.name(),
            record.uuid(),
            new VolumeLayout(record.sizeBytes(), context.slots()),
            record.sectorBytes(),
            context.host().cluster());
    boolean _ =
        pools.limited(
            String.join(" or ", labelsOf(record)),
            () -> {
              try (Closer open = Closer.create()) {
                List<BlockDevice> devices = new ArrayList<>();
                for (VolumeFile file : record.memberFiles()) {
                  Pool pool = pools.usable(file.pool()).pool();
                  devices.add(
                      open.register(
                          pool.open(file.fileName().asTemporary(), new DeviceAccess.Exclusive())));
                }
                if (filled) {
                  volume.writeFilled(devices, record.files().size(), context.env());
                } else {
                  volume.write(devices, context.env());
                }
              }
              return true;
            });
  }

  private static VolumeRecord discarded(VolumeRecord record) {
    return record
        .withState(State.DELETED)
        .withOwner(VolumeRecord.NO_OWNER)
        .withFiles(
            List.of(),
            record.memberFiles().stream()
                .map(file -> new Trash(file.asTemporary(), Reason.ABANDONED))
                .toList());
  }

  /**
   * Finishes or discards a volume that is still being created although its creator has stopped.
   *
   * @throws IOException if the decision needs a pool that is unavailable
   */
  public void resolve(VolumeRecords.Ownership ownership) throws IOException {
    if (ownership.existing().filter(record -> record.state() == State.CREATING).isEmpty()) {
      return;
    }
    VolumeRecord record = ownership.record();
    Set<VolumeFile> present = new HashSet<>();
    List<String> failures = new ArrayList<>();
    for (VolumeFile file : record.memberFiles()) {
      try {
        pools
            .call(file.pool(), Pool::list)
            .forEach(listed -> present.add(VolumeFile.of(file.pool(), listed.name())));
      } catch (PoolException e) {
        failures.add(String.valueOf(e.getMessage()));
      }
    }
    boolean noneRenamed = present.contains(record.memberFiles().getFirst().asTemporary());
    if (record.memberFiles().stream().anyMatch(present::contains)) {
      ownership.change(now -> finished(now, present));
      LOG.log(Level.INFO, "{0}: the interrupted create has been finished", record.name());
    } else if (failures.isEmpty() || noneRenamed) {
      ownership.change(VolumeCreator::discarded);
      LOG.log(Level.INFO, "{0}: the interrupted create has been discarded", record.name());
    } else {
      throw ArrayException.failed(
          "an interrupted create of %1$s can be neither finished nor undone, because %2$s; restore that pool, or run mirrorctl delete %1$s --force"
              .formatted(record.name(), failures.getFirst()));
    }
  }

  /** Returns the ready record, in which {@link FileAdopter} finishes the remaining renames. */
  private static VolumeRecord finished(VolumeRecord record, Set<VolumeFile> present) {
    VolumeRecord next = record.withState(State.READY);
    for (VolumeFile file : record.memberFiles()) {
      if (!present.contains(file)) {
        next =
            next.withCopy(
                file, copy -> copy.withFormerName(Optional.of(file.asTemporary().name())));
      }
    }
    return next;
  }
}
