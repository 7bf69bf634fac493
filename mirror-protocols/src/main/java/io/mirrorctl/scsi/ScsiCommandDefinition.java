package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.util.HexFormat;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * An entry in the table of SCSI commands. The entry describes everything that the target must know
 * about a command before running the command. An entry does not change once the table has been
 * built.
 */
final class ScsiCommandDefinition {
  private static final int MAX_CDB_BYTES = 16;
  private static final int SERVICE_ACTION_MASK = 0x1f;

  private final String name;
  private final Cdb usage;
  private final int length;
  private final int action;

  /**
   * The mask of the unsupported bits in CDB bytes 0 to 7. The {@code unusedTail} field is the
   * corresponding mask for CDB bytes 8 to 15.
   */
  private final long unusedHead;

  private final long unusedTail;

  private final CommandAccessType access;
  private final Handler handler;
  private Predicate<LogicalUnit> supportedUnits = unit -> true;
  private AccessState strictestState;
  private CdbLayout layout = CdbLayout.NONE;
  private TransferLength dataOut = TransferLength.NONE;
  private TransferLength dataIn = TransferLength.NONE;
  private boolean nonIdempotent;
  private boolean masterOnly;
  private @Nullable Starter starter;
  private boolean hasUnmapList;

  /** A function that reads a command's CDB and computes how many bytes the command transfers. */
  @FunctionalInterface
  interface TransferLength {
    TransferLength NONE = task -> 0;

    /**
     * A transfer length equal to the total size of the blocks that the CDB addresses. The length
     * has no upper limit; see {@link OversizedCommandSplitter}.
     */
    TransferLength BLOCKS = ScsiTask::bytes;

    /**
     * Returns a strict version of a transfer length: if the initiator offers more data than the
     * command needs, that is an error.
     */
    static TransferLength exactly(TransferLength amount) {
      return new TransferLength() {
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
     * Returns the number of bytes that the command transfers. Called before any data is fetched.
     *
     * @throws CheckCondition if the CDB is invalid in a way that the command table cannot detect
     */
    long of(ScsiTask task) throws CheckCondition;
  }

  private ScsiCommandDefinition(
      String name, byte[] usage, int action, CommandAccessType access, Handler handler) {
    this.name = name;
    this.usage = new Cdb(usage);
    this.length = usage.length;
    this.action = action;
    byte[] unused = new byte[MAX_CDB_BYTES];
    for (int i = 1; i < length; i++) {
      unused[i] = (byte) ~(i == 1 && action >= 0 ? usage[i] | SERVICE_ACTION_MASK : usage[i]);
    }
    this.unusedHead = new Cdb(unused).u64(0);
    this.unusedTail = new Cdb(unused).u64(8);
    this.access = access;
    this.strictestState = access.strictestAllowedState();
    this.handler = handler;
  }

  /**
   * Creates an entry for a command that receives no data from the initiator.
   *
   * @param usage the hexadecimal mask of the supported bits in each CDB byte. A CDB is rejected if
   *     any other bit is set. The first byte of the mask is the opcode. If a {@code /} precedes the
   *     second byte, the lower five bits of that byte are the service action
   */
  static ScsiCommandDefinition of(
      String name, String usage, CommandAccessType access, Handler handler) {
    byte[] bits = HexFormat.of().parseHex(usage.replaceAll("[ /]", ""));
    int action = usage.startsWith("/", 2) ? bits[1] & SERVICE_ACTION_MASK : -1;
    return new ScsiCommandDefinition(name, bits, action, access, handler);
  }

  /** Restricts the command to units whose properties match the predicate. */
  ScsiCommandDefinition onlyIf(Predicate<LogicalUnitProperties> condition) {
    supportedUnits = unit -> condition.test(unit.properties());
    return this;
  }

  /** Restricts the command to units that are served by several nodes (heads). */
  ScsiCommandDefinition multiHeadOnly() {
    supportedUnits = LogicalUnit::isMultiHead;
    return this;
  }

  /**
   * Declares the most restrictive ALUA access state in which a port group accepts the command. A
   * port group in a less restrictive state accepts the command too.
   */
  ScsiCommandDefinition acceptedIn(AccessState state) {
    strictestState = state;
    return this;
  }

  /**
   * Declares that the command's CDB specifies a range of blocks. The range must be within the unit.
   */
  ScsiCommandDefinition withLayout(CdbLayout cdbLayout) {
    layout = cdbLayout;
    return this;
  }

  /**
   * Declares that the command's data is an {@code UnmapList}, which specifies the blocks to operate
   * on.
   */
  ScsiCommandDefinition withUnmapList() {
    hasUnmapList = true;
    return this;
  }

  /** Declares that the initiator must send data. */
  ScsiCommandDefinition withDataOut(TransferLength data) {
    dataOut = data;
    return this;
  }

  /** Declares that the command returns data, possibly a large amount. */
  ScsiCommandDefinition withDataIn(TransferLength data) {
    dataIn = data;
    return this;
  }

  /**
   * Declares that the command is not idempotent: a retry could see the effect of the first attempt
   * and have a different result.
   */
  ScsiCommandDefinition nonIdempotent() {
    nonIdempotent = true;
    return this;
  }

  /**
   * Declares that the command must run on the unit's master head, because it needs state that is
   * available only there. Commands that access the medium are forwarded in proxy mode even without
   * this declaration.
   */
  ScsiCommandDefinition masterOnly() {
    masterOnly = true;
    return this;
  }

  /** Declares that the command can be started in a batch with other commands. */
  ScsiCommandDefinition withAsyncStart(Starter asyncStarter) {
    starter = asyncStarter;
    return this;
  }

  String name() {
    return name;
  }

  int code() {
    return usage.opcode();
  }

  /** Returns whether the operation code has service actions. */
  boolean hasServiceAction() {
    return action >= 0;
  }

  /** Returns the service action, or 0 if the opcode has none. */
  int serviceAction() {
    return Math.max(0, action);
  }

  /** Returns the length of the CDB. */
  int length() {
    return length;
  }

  /** Returns the mask of the supported bits in each CDB byte. */
  Cdb usage() {
    return usage;
  }

  CommandAccessType access() {
    return access;
  }

  /** Returns whether port groups in the given state accept the command. */
  boolean isAcceptedIn(AccessState state) {
    return state.compareTo(strictestState) <= 0;
  }

  /** Returns whether the given unit supports the command. */
  boolean isSupportedBy(LogicalUnit unit) {
    return supportedUnits.test(unit);
  }

  CdbLayout layout() {
    return layout;
  }

  /**
   * Returns whether the command's blocks are listed in its data instead of the CDB; see {@link
   * #withUnmapList}.
   */
  boolean hasUnmapList() {
    return hasUnmapList;
  }

  TransferLength dataOut() {
    return dataOut;
  }

  TransferLength dataIn() {
    return dataIn;
  }

  /**
   * Returns whether the command is not idempotent. An initiator must not retry a non-idempotent
   * command whose outcome is unknown.
   */
  boolean isNonIdempotent() {
    return nonIdempotent;
  }

  /**
   * Returns whether the command must be forwarded to the master head in proxy mode. In proxy mode,
   * only the master accesses the medium.
   */
  boolean requiresMaster() {
    return masterOnly || access.needsMedium();
  }

  /** Returns the handler that executes the command on a thread. */
  Handler handler() {
    return handler;
  }

  /**
   * Returns the function that starts the command asynchronously, or null if the command needs its
   * own thread.
   */
  @Nullable Starter starter() {
    return starter;
  }

  /** Rejects a CDB in which an unsupported bit is set. */
  void check(Cdb cdb) throws CheckCondition {
    long head = cdb.u64(0) & unusedHead;
    long tail = cdb.u64(8) & unusedTail;
    if (head != 0) {
      throw unsupportedBitError(Long.numberOfLeadingZeros(head));
    }
    if (tail != 0) {
      throw unsupportedBitError(Long.SIZE + Long.numberOfLeadingZeros(tail));
    }
  }

  private static CheckCondition unsupportedBitError(int bit) {
    return new CheckCondition(Sense.invalidCdbField(bit / 8, 7 - bit % 8));
  }

  @Override
  public String toString() {
    return name;
  }

  /**
   * A handler that executes a command. Before the handler runs, the CDB has been checked against
   * the {@link ScsiCommandDefinition}. The handler can therefore assume that any blocks that the
   * command addresses are within the unit.
   */
  @FunctionalInterface
  interface Handler {

    /**
     * Executes the command on a thread that may block.
     *
     * @throws IOException if the device fails; the initiator receives the corresponding sense data
     */
    ScsiResult run(ScsiTask task) throws ScsiStatusException, IOException;
  }

  /**
   * A function that starts a command asynchronously, in a batch with other commands. No thread
   * waits for the command.
   */
  @FunctionalInterface
  interface Starter {
    /**
     * Adds the command to the batch. {@link ScsiTask#complete} is called when the command has
     * completed.
     *
     * @return false if the command cannot be batched. A call that returns false has no effect, and
     *     the command's {@link Handler} executes the command instead
     */
    boolean start(ScsiTask task, Batch batch);
  }
}
