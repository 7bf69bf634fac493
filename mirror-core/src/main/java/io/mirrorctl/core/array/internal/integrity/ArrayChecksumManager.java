package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.MAX_VALUES_PER_PAGE;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.Checksums.Status;
import io.mirrorctl.core.array.Checksums.Verify;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.PeerChecksumRequestHandler;
import io.mirrorctl.core.array.internal.integrity.ChecksumVerifier.CorruptionReporter;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.AdminCommandLock;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Label;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.Closeable;
import java.io.IOException;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.stream.IntStream;

/**
 * The manager that turns an array's checksums on and off. Checksums identify the correct copy when
 * the members differ; see docs/protocols/checksums.md.
 *
 * <p>A label, stored after the array's data, records that checksums are enabled. In addition, a
 * flag in each superblock shows whether the program that wrote the superblock maintains checksums.
 * The checksums are valid as long as all in-sync members have this superblock flag. Linux md and
 * earlier mirrorctl releases do not maintain checksums. These programs rewrite the superblocks
 * before they write data, and thereby clear the flag. Using the array with Linux or an earlier
 * release therefore invalidates the checksums, and they are recomputed afterwards.
 *
 * <p>Threading: any thread. While a thread turns checksums on or off, it locks the whole array and
 * holds the resync permit (the exclusive right to copy data). The other nodes pause their I/O and
 * turn checksums on or off in {@link #applyPeerChange}.
 */
public final class ArrayChecksumManager implements PeerChecksumRequestHandler {
  private static final SectorRange WHOLE_ARRAY = new SectorRange(0, Long.MAX_VALUE);

  private final ArrayAccessMode access;
  private final UUID uuid;
  private final BitmapKind kind;
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final RangeLock rangeLock;
  private final ResyncThreadCoordinator resyncCoordinator;
  private final AdminCommandLock commandLock;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final Consumer<ArrayEvent> events;
  private final ClusterPort cluster;
  private final Env env;
  private final ChecksumSubsystemFactory factory;
  private final SuperblockWriter superblocks;
  private final CorruptionReporter corruptionReporter;
  private final DamageLog damage;
  private final MemberCopyReconciler reconciler;
  private final BackgroundChecksumUpdater updater;

  /** Keeps a takeover from overwriting the label of a conversion. Local threads share the token. */
  private final ReentrantLock labelLock = new ReentrantLock();

  private volatile Optional<ChecksumSubsystem> subsystem = Optional.empty();

  /** Whether checksums are off only for the duration of a shrink. */
  private volatile boolean isShrinking;

  /** Whether the checksum label must be read again because another node has proposed a change. */
  private volatile boolean labelMayChange;

  /** Whether the assembly found that an interrupted grow has zeroed the checksum label. */
  private boolean wasLabelErased;

  ArrayChecksumManager(
      ArrayContext context,
      MembershipLayer membership,
      IoLayer io,
      MetadataLayer metadata,
      DamageRecordStorage damageStorage,
      ChecksumSubsystemFactory factory) {
    this.access = context.access();
    this.uuid = context.uuid();
    this.kind = context.kind();
    this.members = membership.members();
    this.gate = membership.gate();
    this.rangeLock = io.rangeLock();
    this.resyncCoordinator = membership.resyncCoordinator();
    this.commandLock = membership.commandLock();
    this.writes = io.writes();
    this.bitmap = metadata.bitmap();
    this.events = context.events();
    this.cluster = context.cluster();
    this.env = context.env();
    this.factory = factory;
    this.superblocks = metadata.superblocks();
    this.damage =
        new DamageLog(
            damageStorage,
            cluster,
            access.isReadOnly(),
            () ->
                SectorRange.coveringBytes(
                    0, subsystem.isPresent() || isShrinking ? arrayBytes() : 0),
            env);
    this.reconciler = new MemberCopyReconciler(bitmap, damage, cluster.isShared());
    this.corruptionReporter = new CorruptionReporter(access.name(), events, env.ticker(), damage);
    this.updater = new BackgroundChecksumUpdater(bitmap, cluster, this);
  }

  public Optional<ChecksumSubsystem> subsystem() {
    return subsystem;
  }

  public DamageLog damage() {
    return damage;
  }

  public MemberCopyReconciler reconciler() {
    return reconciler;
  }

  public CorruptionReporter corruptionReporter() {
    return corruptionReporter;
  }

  /** Implements {@link Checksums#work}. */
  public BackgroundChecksumUpdater updater() {
    return updater;
  }

  /** Implements {@link Checksums#status}. */
  public Optional<Status> status() {
    return subsystem.map(active ->
        new Status(
            active.coverage().coveredBytes(active.soleWriter().isInPeriod()),
            Verify.ALL,
            corruptionReporter.corruptBlocksByDisk(),
            corruptionReporter.unresolved()));
  }

  /** Implements {@link Checksums#hasMarks}. */
  public boolean hasMarks() {
    return subsystem.filter(active -> active.table().hasMarks()).isPresent();
  }

  private int slots() {
    return bitmap.header().slots();
  }

  private List<Integer> otherSlots() {
    return IntStream.range(0, slots()).filter(s -> s != cluster.slot()).boxed().toList();
  }

  Optional<Label> findLabel() {
    return ChecksumStorage.readLabels(uuid, slots(), members.current()).stream().findFirst();
  }

  private ChecksumSubsystem createSubsystem(ChecksumArea area) {
    return factory.create(area, corruptionReporter);
  }

  /**
   * Reads the checksum label during assembly, before any superblock is written.
   *
   * @param wereMaintained whether the superblocks state that the checksums were maintained
   * @return the label, to be passed to {@link #activate}
   */
  public Optional<Label> readLabelAtAssembly(boolean wereMaintained) throws IOException {
    boolean mayBeWritten = access.isReadOnly() && kind == BitmapKind.CLUSTERED;
    Optional<Label> label =
        kind == BitmapKind.NONE || mayBeWritten ? Optional.empty() : findLabel();
    if (wereMaintained && label.isEmpty() && !cluster.otherSlots().isEmpty()) {
      throw ArrayException.failed(
          "other nodes maintain checksums for the array, but no disk has a readable"
              + " checksum label; stop it on all nodes, and assemble it again");
    }
    if (wereMaintained && label.isEmpty() && kind != BitmapKind.NONE && !access.isReadOnly()) {
      label = ChecksumStorage.recreateErasedLabel(uuid, slots(), members.current());
      wasLabelErased = label.isPresent();
    }
    Optional<Label> validLabel = label.filter(_ -> wereMaintained);
    cluster.keepsChecksums(validLabel.isPresent());
    superblocks.setChecksumArea(validLabel.map(Label::area));
    return label;
  }

  /**
   * Activates the checksums. Must be called before any data is written.
   *
   * @return notices for the operator
   */
  public List<String> activate(Optional<Label> label, boolean wereMaintained) throws IOException {
    // Linux clears the superblock flag from which count is derived, and the label is lost if mdadm
    // resizes the array.
    boolean expected = wereMaintained || superblocks.areChecksumsPending();
    superblocks.setChecksumsPending(false);
    boolean isAlone = cluster.otherSlots().isEmpty();
    if (label.isPresent() && wereMaintained) {

      ChecksumSubsystem active = createSubsystem(label.get().area());
      boolean decides =
          label.get().kind() == ChecksumKind.UNDECIDED && isAlone && !access.isReadOnly();
      active.table().advanceKind(decides ? ChecksumKind.COMBINED : label.get().kind());
      if (wasLabelErased) {
        active.table().markUnknown(SectorRange.coveringBytes(0, arrayBytes()));
      }
      load(active, isAlone);

      return wasLabelErased
          ? List.of("checksums are being recomputed, because a grow was interrupted")
          : List.of();
    }
    if (access.isReadOnly() || !isAlone || (label.isEmpty() && !expected)) {
      return List.of();
    }
    String reason =
        label.isPresent() ? recomputeIfPossible(label.get()) : explainMissingLabel(wereMaintained);
    events.accept(new ArrayEvent.ChecksumsVoid(reason));
    return List.of(reason);
  }

  private String explainMissingLabel(boolean wereMaintained) {
    if (kind == BitmapKind.NONE) {
      return "checksums are off, because another program removed the write-intent bitmap; after mirrorctl grow %s --bitmap internal, %s"
          .formatted(access.name(), enableHint());
    }
    return wereMaintained
        ? "checksums are off, because no disk has a readable checksum label; " + enableHint()
        : "checksums are off, because another program resized or changed the array, or a resize was interrupted; "
            + enableHint();
  }

  private void load(ChecksumSubsystem active, boolean isAlone) throws IOException {
    List<Integer> adopted = isAlone ? otherSlots() : List.of();
    active.writer().loadMarks(cluster.slot());
    for (int slot : adopted) {
      active.writer().loadMarks(slot);
    }
    if (!access.isReadOnly()) {
      active.writer().clearAdoptedMarks(adopted);
      if (isAlone) {
        writeLabel(active, active.table().kind());
      }
    }
    for (int index = 0; !isAlone && index < active.area().markBlocks(); index++) {
      active.coverage().pollMarks();
    }
    subsystem = Optional.of(active);
  }

  /**
   * Starts to recompute invalidated checksums, and returns a notice for the operator. Checksums
   * stay off unless all in-sync members have the label that enables them. A disk might still have
   * an old label if it was offline or a spare when checksums were turned off. A leftover label on
   * one disk must not turn checksums back on.
   */
  private String recomputeIfPossible(Label label) throws IOException {
    String cause = "another program, or an earlier release, has used the array";
    damage.doubtDamage();

    if (ChecksumStorage.readLabels(uuid, slots(), members.current()).size()
        < members.current().inSync().size()) {
      createSubsystem(label.area()).storage().writeLabel(Optional.empty());
      return "checksums are off, because only some disks had them; " + enableHint();
    }
    try {
      checkSpace(label.area());
      cluster.keepsChecksums(true);
      enable(label.area());
      return "checksums are being recomputed, because " + cause;
    } catch (ArrayException e) {
      return "checksums are off, because %s and they cannot be recomputed: %s; %s"
          .formatted(cause, e.getMessage(), enableHint());
    }
  }

  private String enableHint() {
    return "mirrorctl grow %s --checksums on enables them again".formatted(access.name());
  }

  /** Implements {@link Checksums#turnOn}. */
  public void turnOn(int valuesPerPage) throws IOException {
    runExclusively(() -> {
      checkCanEnable(valuesPerPage);
      if (subsystem.isEmpty()) {
        enableOnAllNodes(new ChecksumArea(arrayBytes(), slots(), valuesPerPage));
      }
    });
    updater.wake();
  }

  /** Implements {@link Checksums#checkOn}. */
  public void checkCanEnable() throws IOException {
    checkCanEnable(MAX_VALUES_PER_PAGE);
  }

  private void checkCanEnable(int valuesPerPage) throws IOException {
    access.checkWritable();
    if (kind == BitmapKind.NONE) {
      throw ArrayException.failed(
          "checksums need a write-intent bitmap; mirrorctl grow %s --bitmap internal adds one"
              .formatted(access.name()));
    }

    if (!ChecksumArea.isValid(arrayBytes(), slots(), valuesPerPage)) {
      throw ArrayException.failed("checksums need an array size between 4K and 1000T");
    }
    if (subsystem.isEmpty()) {
      checkSpace(new ChecksumArea(arrayBytes(), slots(), valuesPerPage));
    }
  }

  private long arrayBytes() {
    return members.current().sizeSectors() * SectorRange.SECTOR_BYTES;
  }

  private void checkSpace(ChecksumArea area) throws IOException {
    for (MirrorLeg leg : members.current().legs()) {
      long room =
          leg.isFaulty()
              ? area.end()
              : leg.member().measureDataSectors() * SectorRange.SECTOR_BYTES;
      if (room < area.end()) {
        throw ArrayException.failed(
            ("checksums need %dK after the array's data on each disk, and %s has %dK; enlarge"
                    + " it by at least %dK, or use larger disks. Alternatively, shrink the file system first, because data beyond"
                    + " the new size is lost, and then run mirrorctl grow %s --size %dK --force")
                .formatted(
                    (area.end() - area.arrayBytes()) >> 10,
                    leg.member(),
                    (room - area.arrayBytes()) >> 10,
                    Math.ceilDiv(area.end() - room, 1024),
                    access.name(),
                    ChecksumArea.maxArrayBytes(room, area.slots(), area.valuesPerPage()) >> 10));
      }
    }
  }

  /**
   * Turns checksums on. This method first marks every checksum page as outdated and makes those
   * marks durable, and only then enables checksums in the superblocks. The order matters because,
   * once checksums are enabled, any page without a mark is trusted.
   */
  private void enableOnAllNodes(ChecksumArea area) throws IOException {
    cluster.changeChecksums(area.end() / SectorRange.SECTOR_BYTES, () -> enable(area));
  }

  private void enable(ChecksumArea area) throws IOException {
    damage.refresh(); // Sectors that are known to be damaged must not get new checksums.

    ChecksumSubsystem active = createSubsystem(area);
    active.table().advanceKind(ChecksumKind.COMBINED);
    active.table().markUnknown(SectorRange.coveringBytes(0, area.arrayBytes()));
    active.writer().clearAdoptedMarks(otherSlots());
    active.storage().writeLabel(Optional.of(new Label(area, true, active.table().kind())));
    try (var _ = rangeLock.acquire(WHOLE_ARRAY)) {

      subsystem = Optional.of(active);
    }
    superblocks.setChecksumArea(Optional.of(area));
    members.change(set -> set);
  }

  /** Durably writes the label with at least the given kind, and then adopts that kind. */
  void writeLabel(ChecksumSubsystem active, ChecksumKind next) throws IOException {
    boolean isConverting = active.table().kind() == ChecksumKind.CONVERTING;
    writeLabel(
        active, next, isConverting ? findLabel().map(Label::convertedSectors).orElse(0L) : 0);
  }

  /** Writes the label like the other overload, but with the given progress of the conversion. */
  void writeLabel(ChecksumSubsystem active, ChecksumKind next, long convertedSectors)
      throws IOException {
    labelLock.lock();
    try {
      ChecksumKind latest = latestKind(active).atLeast(next);
      active
          .storage()
          .writeLabel(Optional.of(new Label(active.area(), true, latest, convertedSectors)));
      active.soleWriter().advanceKind(latest);
    } finally {
      labelLock.unlock();
    }
  }

  /** Consults the label too, because a node may have died before it could announce a later kind. */
  private ChecksumKind latestKind(ChecksumSubsystem active) {
    ChecksumKind own = active.table().kind();
    return own == ChecksumKind.COMBINED || !cluster.isShared()
        ? own
        : findLabel().map(label -> label.kind().atLeast(own)).orElse(own);
  }

  /** Implements {@link Checksums#beginConversion}. */
  public ChecksumConversion beginConversion() throws IOException {
    access.checkWritable();
    ChecksumSubsystem active =
        subsystem.orElseThrow(() ->
            ArrayException.failed(
                "%1$s has no checksums to convert; mirrorctl grow %1$s --checksums on adds them"
                    .formatted(access.name())));
    var conversion = new ChecksumConversion(this, active, cluster, members, this::runExclusively);
    conversion.begin();
    return conversion;
  }

  /** Implements {@link Checksums#automaticConversion}. */
  public AutomaticConversion automaticConversion() {
    return new AutomaticConversion(this, cluster, members, resyncCoordinator);
  }

  /** Implements {@link Checksums#turnOff}. */
  public void turnOff() throws IOException {
    access.checkWritable();
    runExclusively(this::disableOnAllNodes);
  }

  /**
   * Turns checksums off. Until all superblocks record the change, each write still marks its
   * checksum pages as outdated.
   */
  private void disableOnAllNodes() throws IOException {
    Optional<ChecksumArea> area =
        subsystem.map(ChecksumSubsystem::area).or(() -> findLabel().map(Label::area));
    if (area.isPresent()) {
      cluster.changeChecksums(0, () -> disable(area.get()));
    }
  }

  private void disable(ChecksumArea area) throws IOException {
    try {
      superblocks.setChecksumArea(Optional.empty());
      members.change(set -> set);
      Optional<ChecksumSubsystem> previous = subsystem;
      try (var _ = rangeLock.acquire(WHOLE_ARRAY)) {
        subsystem = Optional.empty();
      }
      gate.pause();
      previous.ifPresent(active -> active.storage().close());
      gate.resume();
      createSubsystem(area).storage().writeLabel(Optional.empty());
    } finally {
      superblocks.setChecksumArea(subsystem.map(ChecksumSubsystem::area));
    }
  }

  /**
   * Runs a change exclusively. During the change, no data is copied, and no operator command can
   * add or remove a disk.
   */
  void runExclusively(IoTask change) throws IOException {
    commandLock.run(() ->
        resyncCoordinator.runWhileNotCopying(() -> {
          // Acquiring the lock completes any change that a dead node had begun.
          cluster.exclusively(() -> {});
          change.run();
        }));
  }

  /**
   * Grows the array, and moves the checksum area if the array has one. The caller must hold the
   * resync permit, so that no other node copies data.
   *
   * @param zeroedEnd the sector up to which the added space is zeroed while I/O is paused, or 0
   */
  public void growArray(long sectors, long zeroedEnd, IoTask grow) throws IOException {
    var added = new SectorRange(members.current().sizeSectors(), sectors);
    if (zeroedEnd > 0 && damage.isListed(added)) { // These findings were made before a shrink.
      damage.rewritten(added);
      damage.save();
    }
    ChecksumSubsystem active = subsystem.orElse(null);
    if (active == null) {
      try {
        superblocks.resizeListener(resizeListener(Optional.empty(), zeroedEnd));
        grow.run();
      } finally {
        superblocks.resizeListener(Optional.empty());
      }
      return;
    }
    ChecksumArea before = active.area();
    ChecksumArea next = before.resized(sectors * SectorRange.SECTOR_BYTES);
    long needed = next.end() / SectorRange.SECTOR_BYTES;
    // Any rejection must occur before the pages are copied, because the copy may overwrite the old
    // pages.
    cluster.changeChecksums(needed, () -> {});
    if (!subsystem.equals(Optional.of(active)) || !active.area().equals(before)) {
      throw ArrayException.failed(
          "another node changed the size or the checksums of the array during the"
              + " operation; try again");
    }
    var move =
        new ChecksumAreaRelocator(
            active,
            env.io(),
            members,
            writes,
            uuid,
            cluster.slot(),
            new Label(next, true, latestKind(active)));
    active.writer().setFrozen(true);
    try (Closeable _ = () -> restoreErasedArea(active, before)) {
      move.copyPages();
      superblocks.resizeListener(resizeListener(Optional.of(move), zeroedEnd));
      cluster.changeChecksums(needed, grow::run);
    } finally {
      superblocks.resizeListener(Optional.empty());
      if (move.overlaps() && !active.area().equals(next)) {
        discardChecksums(SectorRange.coveringBytes(0, arrayBytes()));
      }
      active.writer().setFrozen(false);
      updater.wake();
    }
  }

  private Optional<SuperblockWriter.ResizeListener> resizeListener(
      Optional<ChecksumAreaRelocator> move, long zeroedEnd) {
    return zeroedEnd > members.current().sizeSectors()
        ? Optional.of(new AddedSpaceEraser(members, move, zeroedEnd, env.io()))
        : move.map(SuperblockWriter.ResizeListener.class::cast);
  }

  /** Writes the checksum area again if a grow has zeroed it and has then failed. */
  private void restoreErasedArea(ChecksumSubsystem active, ChecksumArea before) throws IOException {
    if (active.storage().resumeWrites() && active.area().equals(before)) {
      discardChecksums(SectorRange.coveringBytes(0, arrayBytes()));
      cluster.exclusively(() -> {
        active.writer().clearAdoptedMarks(List.of());
        recoverFromMove(active);
      });
    }
  }

  /**
   * Shrinks the array and recomputes all its checksums. The old checksums cannot be moved
   * beforehand, because their new location holds client data until the array has shrunk. A crash
   * during the operation leaves checksums off, and the next assembly reports that they are off.
   */
  public void shrinkArray(IoTask resize) throws IOException {

    ChecksumArea before = subsystem.orElseThrow().area();
    superblocks.setChecksumsPending(true);
    isShrinking = true;
    try {
      turnOff();
      // If both steps fail, the exception from the resize is thrown, and the exception from turnOn
      // is suppressed.
      try (Closeable _ = () -> turnOn(before.valuesPerPage())) {
        resize.run();
      }
    } finally {
      isShrinking = false;
      superblocks.setChecksumsPending(false);
    }
  }

  /**
   * Returns the size in sectors of the largest array that fits into {@code roomSectors}, including
   * the checksum area if checksums are enabled.
   */
  public long largestArray(long roomSectors) {
    return subsystem
        .map(ChecksumSubsystem::area)
        .map(area ->
            ChecksumArea.maxArrayBytes(
                    roomSectors * SectorRange.SECTOR_BYTES, area.slots(), area.valuesPerPage())
                / SectorRange.SECTOR_BYTES)
        .orElse(roomSectors);
  }

  /** Returns the number of sectors that a member needs for the array and its checksums. */
  public long neededSectors() {
    return subsystem
        .map(active -> active.area().end() / SectorRange.SECTOR_BYTES)
        .orElse(members.current().sizeSectors());
  }

  /**
   * Rejects a change of the bitmap while checksums are enabled, because the layout of the checksum
   * area depends on the bitmap's slots.
   */
  public void checkDisabled() throws ArrayException {
    if (subsystem.isPresent()) {
      throw ArrayException.failed(
          "the checksums depend on this bitmap; run mirrorctl grow %1$s --checksums off first, and after the change, run mirrorctl grow %1$s --checksums on"
              .formatted(access.name()));
    }
  }

  @Override
  public int slot() {
    return cluster.slot();
  }

  @Override
  public boolean isEnabled() {
    return subsystem.isPresent();
  }

  @Override
  public BitSet writtenBlocks(long first, int count) {
    var all = new BitSet();
    all.set(0, count);
    return subsystem
        .filter(active -> first < active.area().blocks())
        .map(active -> active.lookup().writtenBlocks(first, count))
        .orElse(all);
  }

  @Override
  public OptionalInt prepareChange(long neededSectors) throws IOException {
    labelMayChange = true;
    for (MirrorLeg leg : members.current().notFaulty()) {
      if (neededSectors > 0 && leg.member().measureDataSectors() < neededSectors) {
        return OptionalInt.of(leg.member().devNumber());
      }
    }
    return OptionalInt.empty();
  }

  /**
   * Applies the checksum state from superblocks that another node has written. I/O is paused during
   * the call.
   *
   * @param enabled whether the superblocks state that checksums are maintained
   */
  public void applyPeerChange(boolean enabled, MemberSet next) throws IOException {
    if (!enabled) {
      subsystem.ifPresent(active -> active.storage().close());
      subsystem = Optional.empty();
    } else if (subsystem.isEmpty() || labelMayChange) {
      Optional<Label> label =
          members
              .committer()
              .runUrgentRead(() -> ChecksumStorage.readLabels(uuid, slots(), next))
              .stream()
              .findFirst();

      if (subsystem.isEmpty()) {
        beginMarking(
            label
                .orElseThrow(() ->
                    ArrayException.failed(
                        "another node has turned checksums on, but this node cannot read the checksum label on the disks"))
                .area());
      }
      label.ifPresent(one -> subsystem.ifPresent(on -> on.soleWriter().advanceKind(one.kind())));
    }
    labelMayChange = false;
    long bytes = next.sizeSectors() * SectorRange.SECTOR_BYTES;
    subsystem
        .filter(active -> active.area().arrayBytes() < bytes)
        .ifPresent(active -> {
          int firstNewPage = active.area().pageOf(active.area().blocks());
          active.table().grow(active.area().resized(bytes), false);
          active.coverage().recordPeerMarksFrom(firstNewPage);
        });
    superblocks.setChecksumArea(subsystem.map(ChecksumSubsystem::area));
  }

  private void beginMarking(ChecksumArea area) {
    ChecksumSubsystem active = createSubsystem(area);
    active.coverage().recordPeerMarksFrom(0);
    subsystem = Optional.of(active);
    // Writes that are waiting at the I/O gate were prepared without checksums.
    rangeLock.rangesInUse().forEach(active.table()::invalidate);
  }

  /** Takes over the list of outdated checksum pages from a slot whose node can no longer write. */
  public void adopt(int slot) throws IOException {
    ChecksumSubsystem active = subsystem.orElse(null);
    if (active != null) {
      damage.refresh(); // The adopted pages must not get checksums for damage that the node has
      // found.
      active.writer().loadMarks(slot);
      active.writer().clearAdoptedMarks(List.of(slot));
      recoverFromMove(active);
    }
  }

  /**
   * Recovers from an interrupted move of the checksum area. A node might have died while a {@link
   * ChecksumAreaRelocator} was moving the area. The move might have overwritten checksum pages. It
   * might also have overwritten the lists of outdated pages that are stored in unused slots. This
   * method transfers any entries in those lists to this node's slot, and then recounts the blocks
   * that have checksums. It also writes the label, which an {@link AddedSpaceEraser} might have
   * zeroed.
   */
  private void recoverFromMove(ChecksumSubsystem active) throws IOException {
    Set<Integer> inUse = cluster.otherSlots();
    for (int unused : otherSlots()) {
      if (!inUse.contains(unused) && !active.storage().readMarks(unused).isEmpty()) {
        active.writer().loadMarks(unused);
        active.writer().clearAdoptedMarks(List.of(unused));
      }
    }
    writeLabel(active, active.table().kind());
    active.coverage().rescan();
  }

  /**
   * Copies the next checksum pages to the members that are being rebuilt, as {@link
   * ChecksumWriter#copyToRebuildingMembers} does. The checksum label is written after the last
   * page.
   */
  public int copyToRebuildingMembers(int page) throws IOException {
    ChecksumSubsystem active = subsystem.orElse(null);
    if (active == null) {
      return -1;
    }
    int next = active.writer().copyToRebuildingMembers(page);
    if (next < 0) {
      writeLabel(active, active.table().kind());
    }
    return next;
  }

  /**
   * Records on the members which checksum pages this node has marked as outdated. Before clearing
   * bitmap bits, the caller must call this method and then flush the members.
   */
  public void writeMarks() throws IOException {
    ChecksumSubsystem active = subsystem.orElse(null);
    if (active != null) {
      active.writer().writeMarks();
    }
  }

  /**
   * Discards the checksums of a range whose data might have changed without its checksums being
   * updated.
   */
  public void discardChecksums(SectorRange range) {
    subsystem.ifPresent(active -> active.soleWriter().forgetPieces(range));
    subsystem.ifPresent(active -> active.table().markUnknown(range));
  }
}
