package io.mirrorctl.core.array;

import static io.mirrorctl.core.format.ChecksumArea.MOST_VALUES;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.Verifier.WrongData;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Label;
import java.io.IOException;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.stream.IntStream;

/**
 * Whether an array has checksums, which show which member is right where members differ:
 * docs/protocols/checksums.md.
 *
 * <p>A label after the array's data says that it is to have them. They count as long as the
 * superblocks of all in-sync members say that their writer {@linkplain Superblocks#keepsChecksums
 * keeps} them. Linux and earlier releases write superblocks before they write data, so checksums
 * are void after them, and are made anew.
 *
 * <p>Threading: any thread. Checksums are turned on and off under the permit to copy and a lock on
 * the whole array. Other nodes {@linkplain #follow follow} while their I/O is held.
 */
public final class Checksums implements ChecksumControl {
  private static final SectorRange EVERYTHING = new SectorRange(0, Long.MAX_VALUE);

  /** Selects the client reads that are verified. */
  public enum Verify {
    /** Whole blocks, if their checksums are in memory or cheap to get. */
    CACHED,
    /** All, at the cost of more reads. */
    ALL
  }

  /**
   * How far an array is protected, and what was found since it was assembled on this node.
   *
   * @param coveredBytes how much of the array has checksums; the rest gets them in the background
   * @param wrongBlocks by disk, blocks of 4096 bytes that were wrong there and right on another
   * @param unresolvedBlocks how often a block matched its checksum on no disk
   */
  public record Status(
      long coveredBytes,
      Verify verify,
      ImmutableMap<String, Long> wrongBlocks,
      long unresolvedBlocks) {}

  private final ArrayParts parts;
  private final ReadRepair repair;
  private final Superblocks superblocks;
  private final WrongData wrongData;
  private final DamageLog damage;
  private final Reconciler reconciler;
  private final ChecksumWork work;
  private volatile Optional<KeptChecksums> kept = Optional.empty();
  private volatile Verify verify = Verify.CACHED;

  /** Whether another node has proposed a change, so that the label has to be read again. */
  private volatile boolean labelMayChange;

  Checksums(ArrayParts parts, ReadRepair repair) {
    this.parts = parts;
    this.repair = repair;
    this.superblocks = parts.superblocks();
    this.damage =
        new DamageLog(
            new DamageStorage(
                parts.uuid(),
                parts.members(),
                parts.gate(),
                parts.writes(),
                parts.expected(),
                parts::damageArea),
            parts.cluster(),
            parts.isReadOnly(),
            () -> SectorRange.coveringBytes(0, kept.isPresent() ? arrayBytes() : 0),
            parts.env());
    this.reconciler = new Reconciler(parts.bitmap(), damage, parts.isShared());
    this.wrongData = new WrongData(parts, damage);
    this.work = new ChecksumWork(parts, this);
  }

  Optional<KeptChecksums> kept() {
    return kept;
  }

  DamageLog damage() {
    return damage;
  }

  Reconciler reconciler() {
    return reconciler;
  }

  WrongData wrongData() {
    return wrongData;
  }

  boolean verifiesAll() {
    return verify == Verify.ALL;
  }

  /** What is to be done in the background. */
  public ChecksumWork work() {
    return work;
  }

  /** Empty if the array has no checksums. */
  public Optional<Status> status() {
    return kept.map(on ->
        new Status(
            on.coverage().coveredBytes(), verify, wrongData.byDisk(), wrongData.unresolved()));
  }

  /** Whether this node has marked pages: if it leaves, another one has to take them over. */
  public boolean hasMarks() {
    return kept.filter(on -> on.table().hasMarks()).isPresent();
  }

  private int slots() {
    return parts.bitmap().header().slots();
  }

  private List<Integer> otherSlots() {
    return IntStream.range(0, slots()).filter(s -> s != parts.cluster().slot()).boxed().toList();
  }

  private Optional<Label> findLabel() {
    return ChecksumStorage.labels(parts, parts.members().current()).stream().findFirst();
  }

  private KeptChecksums keep(ChecksumArea area) {
    return KeptChecksums.of(area, parts, repair, wrongData);
  }

  /**
   * Looks for the label when the array is assembled, before any superblock is written.
   *
   * @param count whether the superblocks say that the checksums were kept
   * @return the label, for {@link #begin}
   */
  Optional<Label> find(boolean count) throws IOException {
    boolean mayBeWritten = parts.isReadOnly() && parts.kind() == BitmapKind.CLUSTERED;
    Optional<Label> label =
        parts.kind() == BitmapKind.NONE || mayBeWritten ? Optional.empty() : findLabel();
    if (count && label.isEmpty() && !parts.cluster().otherSlots().isEmpty()) {
      throw ArrayException.failed(
          "other nodes keep checksums of the array, and no disk has a readable label of them; stop"
              + " it on all nodes, and assemble it again");
    }
    Optional<Label> counting = label.filter(_ -> count);
    parts.cluster().keepsChecksums(counting.isPresent());
    superblocks.keepsChecksums(counting.map(Label::area));
    return label;
  }

  /**
   * Takes the checksums into use, before any data is written.
   *
   * @return what people should know
   */
  List<String> begin(Optional<Label> label, boolean count) throws IOException {
    // Linux clears the bit behind count, and the label is lost if mdadm resizes the array.
    boolean expected = count || superblocks.areChecksumsPending();
    superblocks.checksumsPending(false);
    boolean isAlone = parts.cluster().otherSlots().isEmpty();
    if (label.isPresent() && count) {
      verify = verifyOf(label.get());
      load(keep(label.get().area()), isAlone);
      return List.of();
    }
    if (parts.isReadOnly() || !isAlone || (label.isEmpty() && !expected)) {
      return List.of();
    }
    String reason = label.isPresent() ? renew(label.get()) : explainMissingLabel(count);
    parts.happened(new ArrayEvent.ChecksumsVoid(reason));
    return List.of(reason);
  }

  private String explainMissingLabel(boolean wereMaintained) {
    if (parts.kind() == BitmapKind.NONE) {
      return "checksums are off, because another program removed the write-intent bitmap; after mirrorctl grow %s --bitmap internal, %s"
          .formatted(parts.name(), howToTurnOn());
    }
    return wereMaintained
        ? "checksums are off, as no disk has a readable label of them; " + howToTurnOn()
        : "checksums are off, because another program resized or changed the array, or a resize was interrupted; "
            + howToTurnOn();
  }

  private void load(KeptChecksums on, boolean isAlone) throws IOException {
    List<Integer> adopted = isAlone ? otherSlots() : List.of();
    on.keeper().load(parts.cluster().slot());
    for (int slot : adopted) {
      on.keeper().load(slot);
    }
    if (!parts.isReadOnly()) {
      on.keeper().replace(adopted);
      if (isAlone) {
        on.storage().writeLabel(Optional.of(new Label(on.area(), verifiesAll())));
      }
    }
    for (int index = 0; !isAlone && index < on.area().markBlocks(); index++) {
      on.coverage().pollMarks();
    }
    kept = Optional.of(on);
  }

  /** A disk that was away or a spare when they were turned off does not bring them back. */
  private String renew(Label label) throws IOException {
    String why = "another program, or an earlier release, has used the array";
    if (ChecksumStorage.labels(parts, parts.members().current()).size()
        < parts.members().current().inSync().size()) {
      keep(label.area()).storage().writeLabel(Optional.empty());
      return "checksums are off, as only some disks had them; " + howToTurnOn();
    }
    try {
      checkRoom(label.area());
      parts.cluster().keepsChecksums(true);
      enable(label.area(), verifyOf(label));
      return "checksums are made anew, as " + why;
    } catch (ArrayException e) {
      return "checksums are off, as %s and they cannot be made anew: %s; %s"
          .formatted(why, e.getMessage(), howToTurnOn());
    }
  }

  private String howToTurnOn() {
    return "mirrorctl grow %s --checksums on starts them again".formatted(parts.name());
  }

  /**
   * Gives the array checksums, which are then made in the background. If it has them, only changes
   * which reads are verified.
   *
   * @throws ArrayException as {@link #checkOn}, or if another node refuses
   */
  public void turnOn(Verify reads) throws IOException {
    turnOn(reads, MOST_VALUES);
  }

  /** The same with smaller pages, for simulations of small arrays. */
  public void turnOn(Verify reads, int valuesPerPage) throws IOException {
    alone(() -> {
      checkOn(valuesPerPage);
      if (kept.isPresent()) {
        KeptChecksums on = kept.get();
        parts
            .cluster()
            .changeChecksums(
                0,
                () -> {
                  on.storage().writeLabel(Optional.of(new Label(on.area(), reads == Verify.ALL)));
                  verify = reads;
                  if (parts.isShared()) {
                    parts
                        .members()
                        .change(set -> set); // The other nodes read the label during a change.
                  }
                });
      } else {
        start(new ChecksumArea(arrayBytes(), slots(), valuesPerPage), reads);
      }
    });
    work.wake();
  }

  /**
   * Looks whether the array could have checksums.
   *
   * @throws ArrayException if it has no bitmap, or a disk has no room for them
   */
  public void checkOn() throws IOException {
    checkOn(MOST_VALUES);
  }

  private void checkOn(int valuesPerPage) throws IOException {
    parts.checkWritable();
    if (parts.kind() == BitmapKind.NONE) {
      throw ArrayException.failed(
          "checksums need a write-intent bitmap; mirrorctl grow %s --bitmap internal adds one"
              .formatted(parts.name()));
    }

    if (!ChecksumArea.isPossible(arrayBytes(), slots(), valuesPerPage)) {
      throw ArrayException.failed("checksums need an array of 4K to 1000T");
    }
    if (kept.isEmpty()) {
      checkRoom(new ChecksumArea(arrayBytes(), slots(), valuesPerPage));
    }
  }

  private long arrayBytes() {
    return parts.members().current().sizeSectors() * SectorRange.SECTOR_BYTES;
  }

  private void checkRoom(ChecksumArea area) throws IOException {
    for (Leg leg : parts.members().current().legs()) {
      long room = leg.isFaulty() ? area.end() : leg.member().measure() * SectorRange.SECTOR_BYTES;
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
                    parts.name(),
                    ChecksumArea.largestArray(room, area.slots(), area.valuesPerPage()) >> 10));
      }
    }
  }

  /** All pages are marked durably before the superblocks say that the others count. */
  private void start(ChecksumArea area, Verify reads) throws IOException {
    parts
        .cluster()
        .changeChecksums(area.end() / SectorRange.SECTOR_BYTES, () -> enable(area, reads));
  }

  private void enable(ChecksumArea area, Verify reads) throws IOException {
    KeptChecksums on = keep(area);
    on.table().forget(SectorRange.coveringBytes(0, area.arrayBytes()));
    on.keeper().replace(otherSlots());
    on.storage().writeLabel(Optional.of(new Label(area, reads == Verify.ALL)));
    try (var _ = parts.ranges().acquire(EVERYTHING)) {
      verify = reads;
      kept = Optional.of(on);
    }
    superblocks.keepsChecksums(Optional.of(area));
    parts.members().change(set -> set);
  }

  /**
   * The array has no checksums from now on. Their place stays unused until the array grows.
   *
   * @throws ArrayException if another node refuses
   */
  public void turnOff() throws IOException {
    parts.checkWritable();
    alone(this::end);
  }

  /** Writes are marked until no superblock says that checksums count. */
  private void end() throws IOException {
    Optional<ChecksumArea> area =
        kept.map(KeptChecksums::area).or(() -> findLabel().map(Label::area));
    if (area.isPresent()) {
      parts.cluster().changeChecksums(0, () -> disable(area.get()));
    }
  }

  private void disable(ChecksumArea area) throws IOException {
    try {
      superblocks.keepsChecksums(Optional.empty());
      parts.members().change(set -> set);
      Optional<KeptChecksums> was = kept;
      try (var _ = parts.ranges().acquire(EVERYTHING)) {
        kept = Optional.empty();
      }
      parts.gate().hold();
      was.ifPresent(on -> on.storage().close());
      parts.gate().resume();
      keep(area).storage().writeLabel(Optional.empty());
    } finally {
      superblocks.keepsChecksums(kept.map(KeptChecksums::area));
    }
  }

  /** Runs it while nothing is copied, and no disk comes or goes by an operator's word. */
  private void alone(IoTask change) throws IOException {
    parts.command(() ->
        parts
            .syncGate()
            .whileNobodyCopies(() -> {
              parts
                  .cluster()
                  .exclusively(() -> {}); // This completes a change that a dead node had begun.
              change.run();
            }));
  }

  /**
   * Grows the array and moves its checksums, if it has any. The caller holds the permit to copy.
   */
  void whileGrowing(long sectors, IoTask grow) throws IOException {
    KeptChecksums on = kept.orElse(null);
    if (on == null) {
      grow.run();
      return;
    }
    ChecksumArea before = on.area();
    ChecksumArea next = before.resized(sectors * SectorRange.SECTOR_BYTES);
    long needed = next.end() / SectorRange.SECTOR_BYTES;
    // A refusal must come before the copying, which may overwrite the old pages.
    parts.cluster().changeChecksums(needed, () -> {});
    if (!kept.equals(Optional.of(on)) || !on.area().equals(before)) {
      throw ArrayException.failed(
          "another node has changed the size or the checksums meanwhile; try again");
    }
    var move =
        new ChecksumMove(
            on,
            parts.env().io(),
            parts.members(),
            parts.writes(),
            parts.uuid(),
            parts.cluster().slot(),
            new Label(next, verifiesAll()));
    on.keeper().freeze(true);
    try {
      move.copyPages();
      superblocks.resizeListener(Optional.of(move));
      parts.cluster().changeChecksums(needed, grow::run);
    } finally {
      superblocks.resizeListener(Optional.empty());
      if (move.overlaps() && !on.area().equals(next)) {
        forget(SectorRange.coveringBytes(0, arrayBytes()));
      }
      on.keeper().freeze(false);
      work.wake();
    }
  }

  /**
   * Shrinks the array. The new area lies in what is client data until the size has changed, so all
   * checksums are computed again. A crash in between leaves them off, which the next assembly
   * reports.
   */
  void whileShrinking(IoTask resize) throws IOException {

    ChecksumArea before = kept.orElseThrow().area();
    superblocks.checksumsPending(true);
    try {
      turnOff();
      try {
        resize.run();
      } finally {
        turnOn(verify, before.valuesPerPage());
      }
    } finally {
      superblocks.checksumsPending(false);
    }
  }

  /** Sectors of the largest array that fits into so many, with its checksums if it has some. */
  long largestArray(long roomSectors) {
    return kept.map(KeptChecksums::area)
        .map(area ->
            ChecksumArea.largestArray(
                    roomSectors * SectorRange.SECTOR_BYTES, area.slots(), area.valuesPerPage())
                / SectorRange.SECTOR_BYTES)
        .orElse(roomSectors);
  }

  /** Sectors that a member needs for the array and its checksums. */
  long neededSectors() {
    return kept.map(on -> on.area().end() / SectorRange.SECTOR_BYTES)
        .orElse(parts.members().current().sizeSectors());
  }

  /** Refuses a change of the bitmap, on whose slots the area depends. */
  void checkNone() throws ArrayException {
    if (kept.isPresent()) {
      throw ArrayException.failed(
          "the checksums depend on this bitmap; mirrorctl grow %s --checksums off comes first"
              .formatted(parts.name()));
    }
  }

  private static Verify verifyOf(Label label) {
    return label.verifiesAll() ? Verify.ALL : Verify.CACHED;
  }

  @Override
  public int slot() {
    return parts.cluster().slot();
  }

  @Override
  public boolean isEnabled() {
    return kept.isPresent();
  }

  @Override
  public BitSet writtenBlocks(long first, int count) {
    var all = new BitSet();
    all.set(0, count);
    return kept.filter(on -> first < on.area().blocks())
        .map(on -> on.lookup().writtenBlocks(first, count))
        .orElse(all);
  }

  @Override
  public OptionalInt prepareChange(long neededSectors) throws IOException {
    labelMayChange = true;
    for (Leg leg : parts.members().current().notFaulty()) {
      if (neededSectors > 0 && leg.member().measure() < neededSectors) {
        return OptionalInt.of(leg.member().devNumber());
      }
    }
    return OptionalInt.empty();
  }

  /**
   * Adopts the state in superblocks that another node has written. I/O is held.
   *
   * @param enabled whether they say that checksums are maintained
   */
  void follow(boolean enabled, MemberSet next) throws IOException {
    if (!enabled) {
      kept.ifPresent(on -> on.storage().close());
      kept = Optional.empty();
    } else if (kept.isEmpty() || labelMayChange) {
      Optional<Label> label =
          parts.members().commits().reading(() -> ChecksumStorage.labels(parts, next)).stream()
              .findFirst();
      label.ifPresent(one -> verify = verifyOf(one));
      if (kept.isEmpty()) {
        beginMarking(
            label
                .orElseThrow(() ->
                    ArrayException.failed(
                        "another node has turned checksums on, but this node cannot read their label"))
                .area());
      }
    }
    labelMayChange = false;
    long bytes = next.sizeSectors() * SectorRange.SECTOR_BYTES;
    kept.filter(on -> on.area().arrayBytes() < bytes)
        .ifPresent(on -> {
          int firstNewPage = on.area().pageOf(on.area().blocks());
          on.table().grow(on.area().resized(bytes), false);
          on.coverage().markedByPeer(firstNewPage);
        });
    superblocks.keepsChecksums(kept.map(KeptChecksums::area));
  }

  private void beginMarking(ChecksumArea area) {
    KeptChecksums on = keep(area);
    on.coverage().markedByPeer(0);
    kept = Optional.of(on);
    // Writes that wait at the gate were prepared without checksums.
    parts.ranges().inUse().forEach(on.table()::invalidate);
  }

  /** Takes over the marks of a slot whose node can write no more. */
  void adopt(int slot) throws IOException {
    KeptChecksums on = kept.orElse(null);
    if (on != null) {
      on.keeper().load(slot);
      on.keeper().replace(List.of(slot));
      recoverFromMove(on);
    }
  }

  /**
   * The node may have died in a {@link ChecksumMove} that overwrote pages and the marks of unused
   * slots.
   */
  private void recoverFromMove(KeptChecksums on) throws IOException {
    Set<Integer> inUse = parts.cluster().otherSlots();
    for (int unused : otherSlots()) {
      if (!inUse.contains(unused) && !on.storage().readMarks(unused).isEmpty()) {
        on.keeper().load(unused);
        on.keeper().replace(List.of(unused));
      }
    }
    on.coverage().rescan();
  }

  /** As {@link ChecksumKeeper#copyFrom}; the label comes last. */
  int copyFrom(int page) throws IOException {
    KeptChecksums on = kept.orElse(null);
    if (on == null) {
      return -1;
    }
    int next = on.keeper().copyFrom(page);
    if (next < 0) {
      on.storage().writeLabel(Optional.of(new Label(on.area(), verifiesAll())));
    }
    return next;
  }

  /** To be called before the flush after which bits are cleared. */
  void writeMarks() throws IOException {
    KeptChecksums on = kept.orElse(null);
    if (on != null) {
      on.keeper().writeMarks();
    }
  }

  /** The data of a range may have changed without a note. */
  void forget(SectorRange range) {
    kept.ifPresent(on -> on.table().forget(range));
  }
}
