package io.mirrorctl.volume.replacement;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.space.CopyAdmission;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Copy;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import io.mirrorctl.volume.state.VolumeSizes;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/**
 * Gives running volumes new files, at an operator's command or as {@link ReplacementRules} decides.
 * A file is recorded before it is created, so that an interruption leaves no unclaimed file.
 *
 * <p>Threading: any thread.
 */
public final class MemberReplacer {
  private static final System.Logger LOG = System.getLogger(MemberReplacer.class.getName());
  private static final int MAX_REBUILDS = 2;

  /** How long a rebuild that is being started counts, so that one that hangs delays no other. */
  private static final Duration START_TIMEOUT = Duration.ofSeconds(30);

  /** How long moves yield to a lost copy that was waiting for its turn. */
  private static final Duration PRECEDENCE_TIME = Duration.ofSeconds(3);

  private final VolumeContext context;
  private final VolumeRecords records;
  private final TrashCollector collector;
  private final CopyAdmission admission;
  private final MemberRetries retries;
  private final Supplier<Optional<Duration>> replaceAfter;
  private final ReentrantLock startLock = new ReentrantLock();
  private final Map<UUID, Long> startingSince = new ConcurrentHashMap<>();
  private final Map<VolumeFile, FailedAttempts> attempts = new ConcurrentHashMap<>();

  /** The lost files whose replacement had begun, so that they have already had time to return. */
  private final Set<VolumeFile> overdue = ConcurrentHashMap.newKeySet();

  private volatile Map<VolumeFile, Long> lostSince = Map.of();
  private long movesYieldUntil = Long.MIN_VALUE;

  public MemberReplacer(
      VolumeContext context,
      TrashCollector collector,
      CopyAdmission admission,
      Supplier<Optional<Duration>> replaceAfter) {
    this.context = context;
    this.records = context.records();
    this.collector = collector;
    this.admission = admission;
    this.retries = new MemberRetries(context);
    this.replaceAfter = replaceAfter;
  }

  /** Sets the files that are out of use. The timers of all other files end. */
  public void setLost(List<VolumeFile> files) {
    long now = context.env().millis();
    Map<VolumeFile, Long> next = new HashMap<>();
    files.forEach(file -> next.put(file, lostSince.getOrDefault(file, now)));
    lostSince = next;
    overdue.retainAll(files);
  }

  /** Forgets the attempts for files that are no longer members. */
  public void retain(VolumeRecords.View current) {
    retries.retain(current);
    attempts
        .keySet()
        .removeIf(file ->
            current.find(file.fileName().array()).flatMap(record -> record.copy(file)).isEmpty());
  }

  /** Learns how much space the next copy of a running volume needs. This method does not block. */
  public void observe(VolumeRecord record, MemberView members, PoolListings pools) {
    retries.observe(record, members, pools);
    if (rules(members).isSettled(record)) {
      admission.forget(record.uuid());
    } else {
      admission.observe(record, members, pools);
    }
  }

  /** Returns the files that are about to be tried again after I/O errors. Does not block. */
  public List<VolumeFile> awaitingRetry(
      VolumeRecord record, MemberView members, PoolListings pools) {
    return record.memberFiles().stream()
        .filter(file -> retries.isExpected(file, members, pools))
        .toList();
  }

  private FailedAttempts attemptsFor(VolumeFile old) {
    return attempts.getOrDefault(old, FailedAttempts.NONE);
  }

  public ReplacementRules rules(MemberView members) {
    long now = context.env().millis();
    Map<VolumeFile, Long> since = lostSince;
    return new ReplacementRules(
        members,
        records.drainedPools(),
        context.host()::isReplaced,
        replaceAfter.get(),
        file -> Duration.ofMillis(now - since.getOrDefault(file, now)),
        overdue::contains,
        this::isWorthResuming);
  }

  private boolean isWorthResuming(VolumeRecord record, Copy attempt) {
    Optional<MirrorArray> array = context.host().running(record.uuid()).map(RunningVolume::array);
    if (array.filter(ReplacedFileRule::hasFlaws).isEmpty()) {
      return false;
    }
    try {
      PoolState next =
          choosePool(
              record.withTrash(attempt.file(), Reason.REPLACED),
              attempt.replaces().orElseThrow(),
              array.orElseThrow(),
              context.pools().cached(),
              records.cached());
      return replaceAfter.get().isEmpty() || next.pool().uuid().equals(attempt.file().pool());
    } catch (ArrayException _) {
      return true;
    }
  }

  /** Chooses the pool for the replacement of a file, or throws an exception with the reasons. */
  public PoolState choosePool(
      VolumeRecord record,
      VolumeFile old,
      MirrorArray array,
      PoolListings pools,
      VolumeRecords.View current)
      throws ArrayException {
    return placement(pools, current)
        .forReplacement(
            record,
            old,
            isSpent(old, array),
            needOf(record, array, pools, current),
            attemptsFor(old).pools(),
            collector::mayBeFailedAttempt);
  }

  private static boolean isSpent(VolumeFile file, MirrorArray array) {
    return array.reAdd().unusedDisks().stream()
        .anyMatch(disk -> file.matches(disk.disk()) && disk.needsFullRebuild());
  }

  private Placement placement(PoolListings pools, VolumeRecords.View current) {
    return new Placement(pools, current, context.host().cluster().isPresent());
  }

  private Placement.Need needOf(
      VolumeRecord record, MirrorArray array, PoolListings pools, VolumeRecords.View current)
      throws ArrayException {
    long fileBytes = fileSizeOf(array).bytes();
    long dataBytes = Math.min(fileBytes, admission.expectedBytes(record, pools));
    return new Placement.Need(
        fileBytes,
        array.sectorBytes(),
        pool -> admission.lackOfRoom(pool, fileBytes, dataBytes, pools, current));
  }

  private static MemberFileSize fileSizeOf(MirrorArray array) throws ArrayException {
    ArrayStatus status = array.status();
    return VolumeSizes.ofFile(status.sizeSectors() * SectorRange.SECTOR_BYTES, status.slots());
  }

  /** Takes the next automatic step for a volume, if one is due. */
  public void reconcile(VolumeRecord seen, RunningVolume running) throws IOException {
    ReplacementRules rules = rules(MemberView.read(running.array()));
    boolean isOutdated = !rules.updated(seen).equals(seen);
    if (!isOutdated) {
      removeDiscarded(seen, running, rules.members());
      Optional<ReplacementRules.Step> step = nextStep(seen, running, rules);
      if (step.isEmpty()) {
        retryLost(seen, running.array(), rules);
      }
      if (step.isEmpty() || !tryStart(seen, step.get(), rules)) {
        return;
      }
    }
    try {
      Optional<VolumeRecords.Ownership> acquired = records.tryOwn(seen.uuid());
      if (acquired.isPresent()) {
        try (var ownership = acquired.get()) {
          advance(ownership, running, !isOutdated);
        }
      }
    } finally {
      startingSince.remove(seen.uuid());
    }
  }

  private void retryLost(VolumeRecord record, MirrorArray array, ReplacementRules rules)
      throws IOException {
    for (Copy copy : record.files()) {
      VolumeFile file = copy.file();
      if (rules.members().hasVacantRole()
          && rules.isReplaceable(copy)
          && copy.replaces().isEmpty()
          && record.replacementOf(file).isEmpty()) {
        retries.advance(
            file,
            array,
            rules,
            () -> !rules.due(record).contains(file) || !hasPoolFor(record, file, array));
      }
    }
  }

  private boolean hasPoolFor(VolumeRecord record, VolumeFile old, MirrorArray array) {
    try {
      var _ = choosePool(record, old, array, context.pools().cached(), records.cached());
      return true;
    } catch (ArrayException _) {
      return false; // The report explains this wait, and the next pass checks again.
    }
  }

  /** Decides again, now that no other node can change the files. */
  private void advance(VolumeRecords.Ownership ownership, RunningVolume running, boolean mayStart)
      throws IOException {
    if (ownership.existing().isEmpty()) {
      return;
    }
    ReplacementRules rules = rules(MemberView.read(running.array()));
    recordDepartures(ownership.record(), running, rules.members());
    for (Copy copy : ownership.record().files()) {
      if (copy.replaces().isPresent() && rules.members().ranOutOfSpace(copy.file())) {
        admission.observe(
            ownership.record(), rules.members(), context.pools().refresh(copy.file().pool()));
      }
    }
    VolumeRecord record = change(ownership, rules::updated);
    removeDiscarded(record, running, rules.members());
    if (!mayStart) {
      return;
    }
    records.readDrainedPools();
    PoolListings pools = context.pools().refresh();
    Optional<ReplacementRules.Step> step = nextStep(record, running, rules);
    if (step.isEmpty()) {
      return;
    }
    Optional<Copy> copy =
        switch (step.get()) {
          case ReplacementRules.Step.Join(Copy recorded) -> Optional.of(recorded);
          case ReplacementRules.Step.Replace(VolumeFile old) ->
              records.locked(current -> {
                // Another maintainer may have taken the turn in the meantime.
                if (!hasTurn(record, step.get(), current)) {
                  return Optional.empty();
                }
                records.readFills(current);
                PoolState pool = choosePool(record, old, running.array(), pools, current);
                return Optional.of(recordNew(ownership, Optional.of(old), pool, current));
              });
        };
    if (copy.isPresent()) {
      joinAutomatically(ownership, copy.get(), running);
    }
  }

  /** Precedes a change of the files, because a complete array forgets its former members. */
  private void recordDepartures(VolumeRecord record, RunningVolume running, MemberView members)
      throws IOException {
    DiskFailureRecord failures = running.array().reAdd().failureRecord();
    records.updateDepartures(record.uuid(), known -> known.updated(record, members, failures));
  }

  /** Changes the record, and notes the replacements that the change has given up. */
  @CanIgnoreReturnValue
  private VolumeRecord change(VolumeRecords.Ownership ownership, VolumeRecords.Mutation mutation)
      throws IOException {
    VolumeRecord before = ownership.record();
    VolumeRecord after = ownership.change(mutation);
    Duration limit = replaceAfter.get().orElse(VolumeLimits.DEFAULT_REPLACE_AFTER);
    for (Copy copy : before.files()) {
      if (copy.replaces().isPresent() && after.copy(copy.file()).isEmpty()) {
        VolumeFile old = copy.replaces().get();
        attempts.put(old, attemptsFor(old).plus(copy.file().pool(), context.env().millis(), limit));
        overdue.add(old);
      }
    }
    return after;
  }

  /** Returns the first step for which a pool is eligible. */
  private Optional<ReplacementRules.Step> nextStep(
      VolumeRecord record, RunningVolume running, ReplacementRules rules) {
    for (ReplacementRules.Step step : rules.steps(record)) {
      if (!(step instanceof ReplacementRules.Step.Replace(VolumeFile old))
          || (attemptsFor(old).allowsNext(context.env().millis())
              && hasPoolFor(record, old, running.array()))) {
        return Optional.of(step);
      }
    }
    return Optional.empty();
  }

  /** Reserves one of the rebuilds that may run at the same time. */
  private boolean tryStart(VolumeRecord record, ReplacementRules.Step step, ReplacementRules rules)
      throws IOException {
    startLock.lock();
    try {
      return tryStartLocked(record, step, rules);
    } finally {
      startLock.unlock();
    }
  }

  private boolean tryStartLocked(
      VolumeRecord record, ReplacementRules.Step step, ReplacementRules rules) throws IOException {
    long now = context.env().millis();
    boolean isMove =
        step instanceof ReplacementRules.Step.Replace(VolumeFile old)
            && rules.members().isInSync(old);
    if (isMove && now < movesYieldUntil) {
      return false;
    }
    if (!hasTurn(record, step, records.cached())) {
      movesYieldUntil = isMove ? movesYieldUntil : now + PRECEDENCE_TIME.toMillis();
      return false;
    }
    startingSince.put(record.uuid(), now);
    return true;
  }

  private boolean hasTurn(
      VolumeRecord record, ReplacementRules.Step step, VolumeRecords.View current)
      throws IOException {
    long now = context.env().millis();
    // Recorded files must not wait for each other, because none of them would ever be added.
    boolean isNew = step instanceof ReplacementRules.Step.Replace;
    int rebuilds = 0;
    for (VolumeRecord other : current.all()) {
      if (other.exists()
          && !other.uuid().equals(record.uuid())
          && (isRebuilding(other, now) || (isNew && isRebuildingElsewhere(other)))) {
        rebuilds++;
      }
    }
    return rebuilds < MAX_REBUILDS;
  }

  /** Returns whether a record shows a rebuild of another node that this node cannot observe. */
  private boolean isRebuildingElsewhere(VolumeRecord record) throws IOException {
    if (record.files().stream().allMatch(copy -> copy.replaces().isEmpty())) {
      return false;
    }
    if (context.host().running(record.uuid()).isPresent()) {
      return !context.isMaintainer(record.uuid()) && records.isBusy(record);
    }
    PoolListings pools = context.pools().cached();
    List<Copy> usable =
        record.files().stream()
            .filter(copy -> !copy.excluded() && pools.usable(copy.file().pool()).isPresent())
            .toList();
    return usable.stream().anyMatch(copy -> copy.replaces().isPresent())
        && usable.stream().anyMatch(copy -> copy.replaces().isEmpty())
        && context.host().isRunningAnywhere(record.uuid());
  }

  /** Returns whether this node sees a rebuild of a volume that can make progress. */
  private boolean isRebuilding(VolumeRecord record, long now) {
    Long since = startingSince.get(record.uuid());
    return (since != null && now - since < START_TIMEOUT.toMillis())
        || context
            .host()
            .running(record.uuid())
            .map(running -> MemberView.of(running.array()))
            .filter(members -> members.isRebuilding() && members.hasSource())
            .isPresent();
  }

  /** Removes the discarded files from the array, so that they are closed and never re-added. */
  private static void removeDiscarded(
      VolumeRecord record, RunningVolume running, MemberView members) throws IOException {
    for (Trash entry : record.trash()) {
      Optional<String> disk = members.knownDisk(entry.file());
      if (entry.reason() == Reason.REPLACED && disk.isPresent() && !members.isInUse(entry.file())) {
        try {
          running.remove(disk.get());
        } catch (ArrayException e) {
          // The file stays in the trash, and must not hold up the replacement of another one.
          LOG.log(Level.DEBUG, "cannot remove a replaced member yet; will retry", e);
        }
      }
    }
  }

  /** Returns the faulty members whose files have been discarded. This method does not block. */
  public List<String> leftovers(VolumeRecord record, MemberView members) {
    return members.status().members().stream()
        .filter(member -> member.state() instanceof MemberState.Faulty)
        .map(MemberStatus::disk)
        .filter(disk -> isDiscarded(disk, record, members))
        .toList();
  }

  private boolean isDiscarded(String disk, VolumeRecord record, MemberView members) {
    if (record.claimedFiles().anyMatch(file -> file.matches(disk))) {
      return record.trash().stream()
          .anyMatch(entry -> entry.file().matches(disk) && entry.reason() != Reason.KEPT);
    }
    // The entry is dropped when the file or its pool is gone, which this node may have missed.
    return !members.status().degraded()
        && context.pools().cached().files().noneMatch(file -> file.matches(disk));
  }

  /** Removes the {@link #leftovers} from the array, and returns false if that has to wait. */
  public boolean removeLeftovers(UUID array, RunningVolume running) throws IOException {
    MemberView members = MemberView.of(running.array());
    Optional<VolumeRecord> record =
        records.latest().find(array).filter(one -> one.exists() && !records.isBusy(one));
    try {
      for (String disk : record.map(one -> leftovers(one, members)).orElse(List.of())) {
        running.remove(disk);
      }
      return true;
    } catch (ArrayException e) {
      LOG.log(Level.DEBUG, "cannot remove a discarded member yet; will retry", e);
      return false;
    }
  }

  private Copy recordNew(
      VolumeRecords.Ownership ownership,
      Optional<VolumeFile> old,
      PoolState pool,
      VolumeRecords.View current)
      throws IOException {
    VolumeRecord record = ownership.record();
    VolumeFile file = context.newFile(record.name(), record.uuid(), pool.pool().uuid());
    Copy copy = Copy.of(file).withReplaces(old);
    Optional<Copy> vacancy = old.filter(VolumeFile::marksVacancy).map(Copy::of);
    var _ = ownership.change(current, now -> vacancy.map(now::plus).orElse(now).plus(copy));
    return copy;
  }

  private void joinAutomatically(
      VolumeRecords.Ownership ownership, Copy copy, RunningVolume running) throws IOException {
    VolumeFile file = copy.file();
    try {
      createFile(ownership, file, running);
      if (!(context.pools().readSuperblock(file) instanceof SuperblockReadResult.Absent)) {
        // Other nodes may have the file from an interrupted attempt. A restored record can also
        // show a former member as new, and adding it would overwrite it.
        giveUp(ownership, file, running);
        return;
      }
      // The old member may have returned, or an operator may have failed it, in the meantime.
      VolumeRecord now = rules(MemberView.read(running.array())).updated(ownership.record());
      if (now.copy(file).isEmpty()) {
        return;
      }
      join(ownership, copy, running);
    } catch (IOException e) {
      try {
        giveUp(ownership, file, running);
      } catch (IOException discardFailure) {
        e.addSuppressed(discardFailure);
      }
      throw e;
    }
    PoolListings pools = context.pools().cached();
    LOG.log(
        Level.INFO,
        copy.replaces().orElseThrow().marksVacancy()
            ? "{0}: the missing copy is being added in {2}"
            : "{0}: the copy in {1} is being replaced with a new one in {2}",
        ownership.record().name(),
        pools.label(copy.replaces().orElseThrow().pool()),
        pools.label(file.pool()));
  }

  /** Discards a new file unless it is in use, so that a later pass chooses a pool again. */
  private void giveUp(VolumeRecords.Ownership ownership, VolumeFile file, RunningVolume running)
      throws IOException {
    ReplacementRules rules = rules(MemberView.read(running.array()));
    if (!rules.members().isInUse(file) && !rules.members().isSpare(file)) {
      recordDepartures(ownership.record(), running, rules.members());
      change(ownership, record -> rules.withoutAttempt(record, file));
    }
  }

  private void createFile(VolumeRecords.Ownership ownership, VolumeFile file, RunningVolume running)
      throws IOException {
    MemberFileSize size = fileSizeOf(running.array());
    ownership.check();
    context.pools().run(file.pool(), pool -> pool.create(file.fileName(), size));
  }

  private void join(VolumeRecords.Ownership ownership, Copy copy, RunningVolume running)
      throws IOException {
    Pool pool = context.pools().usable(copy.file().pool()).pool();
    MemberView members = MemberView.of(running.array());
    Optional<MemberStatus> working =
        copy.replaces().filter(members::isInSync).flatMap(members::member);
    ownership.check();
    if (working.isPresent()) {
      running.replace(working.get().disk(), pool, copy.file().fileName());
    } else {
      running.add(pool, copy.file().fileName());
    }
  }

  /**
   * Implements {@link Volumes#addMember} and {@link Volumes#replaceMember}.
   *
   * @param oldDisk the in-sync member to replace, or empty to add a member
   * @param label the pool, which only a replacement may leave open
   */
  public String addByCommand(
      String name, Optional<String> oldDisk, Optional<String> label, boolean dryRun)
      throws IOException {
    VolumeRecord seen = records.latest().ready(name);
    RunningVolume running = context.running(seen);
    records.readDrainedPools();
    PoolListings pools = context.pools().refresh();
    if (dryRun) {
      Optional<VolumeFile> old = replacedByCommand(seen, oldDisk, running);
      return poolByCommand(seen, old, label, running, pools, records.current()).pool().label();
    }
    try (var ownership = records.own(seen, VolumeRecords.COMMAND_TIMEOUT)) {
      VolumeRecord record = ownership.record();
      Optional<VolumeFile> old = replacedByCommand(record, oldDisk, running);
      recordDepartures(record, running, MemberView.of(running.array()));
      // As a replacement, the file is discarded and tried again if it runs out of space.
      // A vacancy is always due, so none is recorded while replace-after is off.
      Optional<VolumeFile> vacancy =
          old.isEmpty()
                  && replaceAfter.get().isPresent()
                  && MemberView.of(running.array()).hasVacantRole()
              ? Optional.of(context.newFile(name, record.uuid(), VolumeFile.NO_POOL))
              : Optional.empty();
      Copy copy =
          records.locked(current -> {
            records.readFills(current);
            PoolState pool = poolByCommand(record, old, label, running, pools, current);
            return recordNew(ownership, old.or(() -> vacancy), pool, current);
          });
      try {
        createFile(ownership, copy.file(), running);
        join(ownership, copy, running);
      } catch (IOException e) {
        try {
          ownership.change(
              now -> vacancy.map(now::without).orElse(now).withTrash(copy.file(), Reason.REPLACED));
        } catch (IOException discardFailure) {
          e.addSuppressed(discardFailure);
        }
        throw e;
      }
      return context.pools().cached().location(copy.file()).orElse(pools.describe(copy.file()));
    }
  }

  /** Returns the file whose place the new file of a command takes. */
  private Optional<VolumeFile> replacedByCommand(
      VolumeRecord record, Optional<String> oldDisk, RunningVolume running) throws IOException {
    ReplacementRules rules = rules(MemberView.read(running.array()));
    MemberView members = rules.members();
    if (oldDisk.isEmpty()) {
      return record.files().stream()
          .filter(copy -> members.hasVacantRole() && rules.isReplaceable(copy))
          .map(Copy::file)
          .filter(file -> record.replacementOf(file).isEmpty())
          .findFirst();
    }
    PoolListings pools = context.pools().cached();
    VolumeFile old =
        record.memberFiles().stream()
            .filter(file ->
                file.matches(oldDisk.get()) || pools.label(file.pool()).equals(oldDisk.get()))
            .max(Comparator.comparing(members::isInSync))
            .orElseThrow(() ->
                ArrayException.failed(
                    "%s is not a member of %s; mirrorctl status lists the members"
                        .formatted(oldDisk.get(), record.name())));
    if (!members.isInSync(old)) {
      throw ArrayException.failed(
          "%s is not in sync, and only an in-sync member can be replaced; run mirrorctl add %s HOST:POOL instead"
              .formatted(oldDisk.get(), record.name()));
    }
    if (record.replacementOf(old).isPresent()) {
      throw ArrayException.failed(
          "%s is already being replaced; mirrorctl status shows the progress"
              .formatted(oldDisk.get()));
    }
    return Optional.of(old);
  }

  private PoolState poolByCommand(
      VolumeRecord record,
      Optional<VolumeFile> old,
      Optional<String> label,
      RunningVolume running,
      PoolListings pools,
      VolumeRecords.View current)
      throws ArrayException {
    if (label.isEmpty()) {
      try {
        return choosePool(record, old.orElseThrow(), running.array(), pools, current);
      } catch (ArrayException e) {
        throw ArrayException.failed(
            e.getMessage() + "; add a pool with mirrorctl setup --pool DISK, or free space in one",
            e);
      }
    }
    PoolState pool =
        placement(pools, current)
            .named(label.get(), needOf(record, running.array(), pools, current));
    MemberView members = MemberView.of(running.array());
    for (VolumeFile file : record.memberFiles()) {
      if (file.pool().equals(pool.pool().uuid())
          && !old.equals(Optional.of(file))
          && (members.isInUse(file) || members.isSpare(file))) {
        throw ArrayException.failed(
            "%s already holds a member of %s; choose another pool"
                .formatted(label.get(), record.name()));
      }
    }
    return pool;
  }
}
