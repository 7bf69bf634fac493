package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.Span;
import java.io.IOException;
import java.util.HexFormat;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * A row of the table of commands: all that is to be known of one before it runs. It is complete,
 * and stays as it is, once the table is made.
 */
final class Opcode {
  private static final int LONGEST = 16;
  private static final int ACTION = 0x1f;

  private final String name;
  private final Cdb usage;
  private final int length;
  private final int action;

  /** The bits of the first eight bytes that mean nothing, and of the next eight. */
  private final long unusedHead;

  private final long unusedTail;

  private final Access access;
  private final Handler handler;
  private Predicate<LogicalUnit> units = unit -> true;
  private AccessState worst;
  private Span span = Span.NONE;
  private Amount takes = Amount.NONE;
  private Amount gives = Amount.NONE;
  private boolean once;
  private boolean atMaster;
  private @Nullable Starter starter;
  private boolean lists;

  /** Bytes that a command moves, by its CDB. */
  @FunctionalInterface
  interface Amount {
    Amount NONE = task -> 0;

    /** All blocks that the CDB names, however many: see {@link LongCommand}. */
    Amount BLOCKS = ScsiTask::bytes;

    /** The same where the initiator must not have more to send either. */
    static Amount exactly(Amount amount) {
      return new Amount() {
        @Override
        public long of(ScsiTask task) throws CheckCondition {
          return amount.of(task);
        }

        @Override
        public boolean isExact() {
          return true;
        }
      };
    }

    default boolean isExact() {
      return false;
    }

    /**
     * Asked before any data is fetched.
     *
     * @throws CheckCondition if the CDB is wrong in a way that the table does not know
     */
    long of(ScsiTask task) throws CheckCondition;
  }

  private Opcode(String name, byte[] usage, int action, Access access, Handler handler) {
    this.name = name;
    this.usage = new Cdb(usage);
    this.length = usage.length;
    this.action = action;
    byte[] unused = new byte[LONGEST];
    for (int i = 1; i < length; i++) {
      unused[i] = (byte) ~(i == 1 && action >= 0 ? usage[i] | ACTION : usage[i]);
    }
    this.unusedHead = new Cdb(unused).u64(0);
    this.unusedTail = new Cdb(unused).u64(8);
    this.access = access;
    this.worst = access.takenIn();
    this.handler = handler;
  }

  /**
   * A command without data from the initiator.
   *
   * @param usage for each byte of the CDB, in hexadecimal, the bits that are looked at; a CDB with
   *     others set is refused. The first is the opcode; {@code /} in front of the second says that
   *     its lower five bits are the service action
   */
  static Opcode of(String name, String usage, Access access, Handler handler) {
    byte[] bits = HexFormat.of().parseHex(usage.replaceAll("[ /]", ""));
    int action = usage.startsWith("/", 2) ? bits[1] & ACTION : -1;
    return new Opcode(name, bits, action, access, handler);
  }

  /** Only some units have it. */
  Opcode where(Predicate<UnitShape> some) {
    units = unit -> some.test(unit.shape());
    return this;
  }

  /** Only units with several heads have it. */
  Opcode amongHeads() {
    units = LogicalUnit::hasHeads;
    return this;
  }

  /** Port groups take it in this state and in those above. */
  Opcode takenIn(AccessState state) {
    worst = state;
    return this;
  }

  /** It is about the blocks that the CDB names, which must lie inside the unit. */
  Opcode at(Span blocks) {
    span = blocks;
    return this;
  }

  /** It is about the blocks that its data name, an {@code UnmapList}. */
  Opcode listing() {
    lists = true;
    return this;
  }

  /** The initiator has to send data. */
  Opcode taking(Amount data) {
    takes = data;
    return this;
  }

  /** It returns data, and that can be much. */
  Opcode giving(Amount data) {
    gives = data;
    return this;
  }

  /** Repeated, it could find its own work, and end otherwise. */
  Opcode once() {
    once = true;
    return this;
  }

  /** It is about what the master has in memory, or reaches; needless if it needs the medium. */
  Opcode atMaster() {
    atMaster = true;
    return this;
  }

  /** It can begin together with others. */
  Opcode starting(Starter how) {
    starter = how;
    return this;
  }

  String name() {
    return name;
  }

  int code() {
    return usage.opcode();
  }

  /** Whether its operation code has service actions. */
  boolean hasAction() {
    return action >= 0;
  }

  /** The service action; 0 if the opcode has none. */
  int action() {
    return Math.max(0, action);
  }

  /** The length of its CDB. */
  int length() {
    return length;
  }

  /** For each byte of the CDB the bits that are looked at. */
  Cdb usage() {
    return usage;
  }

  Access access() {
    return access;
  }

  /** Whether port groups in this state take it. */
  boolean isTakenIn(AccessState state) {
    return state.compareTo(worst) <= 0;
  }

  /** Whether a unit has it. */
  boolean exists(LogicalUnit unit) {
    return units.test(unit);
  }

  Span span() {
    return span;
  }

  /** See {@link #listing}. */
  boolean lists() {
    return lists;
  }

  Amount takes() {
    return takes;
  }

  Amount gives() {
    return gives;
  }

  /** Whether initiators must not repeat it if nobody knows whether it has taken effect. */
  boolean isOnce() {
    return once;
  }

  /** Whether the master carries it out where it alone uses the medium. */
  boolean isForMaster() {
    return atMaster || access.needsMedium();
  }

  /** Does it on a thread. */
  Handler handler() {
    return handler;
  }

  /** Begins it without a thread; null if it cannot be. */
  @Nullable Starter starter() {
    return starter;
  }

  /** Refuses a CDB with a bit set that means nothing. */
  void check(Cdb cdb) throws CheckCondition {
    long head = cdb.u64(0) & unusedHead;
    long tail = cdb.u64(8) & unusedTail;
    if (head != 0) {
      throw unused(Long.numberOfLeadingZeros(head));
    }
    if (tail != 0) {
      throw unused(Long.SIZE + Long.numberOfLeadingZeros(tail));
    }
  }

  private static CheckCondition unused(int bit) {
    return new CheckCondition(Sense.inCdb(bit / 8, 7 - bit % 8));
  }

  @Override
  public String toString() {
    return name;
  }

  /**
   * Carries a command out. Its CDB has been held against the {@link Opcode}, and its blocks, if it
   * has some, lie inside the unit.
   */
  @FunctionalInterface
  interface Handler {

    /**
     * Runs on a thread that may wait.
     *
     * @throws IOException what the device said; the initiator gets the sense that goes with it
     */
    ScsiResult run(ScsiTask task) throws Refusal, IOException;
  }

  /** Begins a command together with others, without a thread that waits for it. */
  @FunctionalInterface
  interface Starter {
    /**
     * Adds it to the batch; {@link ScsiTask#ended} is called when it has ended.
     *
     * @return false, and nothing has happened, if that cannot be: its {@link Handler} does it then
     */
    boolean start(ScsiTask task, Batch batch);
  }
}
