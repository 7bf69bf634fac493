package io.mirrorctl.iscsi;

import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.iscsi.IscsiMessage.Echo;
import io.mirrorctl.iscsi.IscsiMessage.Logout;
import io.mirrorctl.iscsi.IscsiMessage.Rejection;
import io.mirrorctl.iscsi.IscsiMessage.Text;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextInput;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * A reader that takes an initiator's requests from the stream and returns them when they are ready
 * to execute. It holds back a command until all its data has arrived, and returns a write only if the {@link InitiatorLivenessLease} is valid.
 *
 * <p>Threading: used by one thread at a time. The reader blocks only to wait for the initiator,
 * never to wait for memory.
 */
final class InitiatorRequestReader {
  /** The maximum number of ping data bytes that are echoed. */
  private static final int MAX_ECHO_BYTES = 8 << 10;

  /**
   * The maximum number of tasks in a session. The limit is the size of the command window plus an
   * allowance for immediate commands, which the window does not count.
   */
  private static final int MAX_TASKS = CommandWindow.SIZE + 32;

  /**
   * The sense data for "ABORTED COMMAND, protocol service CRC error". The target uses this sense
   * data not only for CRC errors but also when data from the initiator is lost.
   */
  private static final Sense DATA_LOST = new Sense(0xb, 0x4705);

  private static final int CLOSE_SESSION = 0;
  private static final int CLOSE_CONNECTION = 1;

  private final IscsiSession session;
  private final PduReader pdu;
  private final LoginParameters agreed;
  private final CommandWindow window;
  private final SessionMemoryBudget memory;
  private final InitiatorLivenessLease lease;
  private final TextRequestHandler texts;

  /** Writes that have their data and are waiting for the response to a ping. */
  private final List<IscsiTask> awaitingLease = new ArrayList<>();

  /**
   * The tasks that are ready to execute. For example, a write that waits for a ping response is
   * added when the response arrives.
   */
  private final ArrayDeque<IscsiTask> readyTasks = new ArrayDeque<>();

  InitiatorRequestReader(
      IscsiSession session,
      PduReader pdu,
      LoginParameters agreed,
      CommandWindow window,
      SessionMemoryBudget memory,
      InitiatorLivenessLease lease,
      TextRequestHandler texts) {
    this.session = session;
    this.pdu = pdu;
    this.agreed = agreed;
    this.window = window;
    this.memory = memory;
    this.lease = lease;
    this.texts = texts;
  }

  /** Returns whether a request is available immediately or has begun to arrive. */
  boolean moreArrived() {
    return !readyTasks.isEmpty() || pdu.moreArrived();
  }

  /** Waits for the next request to execute. Returns null if the stream ends first. */
  @Nullable IscsiMessage next() throws IOException {
    IscsiMessage message = readyTasks.poll();
    while (message == null) {
      if (!pdu.next()) {
        return null;
      }
      message = take();
    }
    return message;
  }

  /** Returns the next request to execute if it has arrived completely, and null otherwise. */
  @Nullable IscsiMessage tryNext() throws IOException {
    IscsiMessage message = readyTasks.poll();
    while (message == null && pdu.tryNext()) {
      message = take();
    }
    return message;
  }

  /**
   * Reads the rest of the PDU whose header has been read. Returns null if there is nothing to
   * execute.
   */
  private @Nullable IscsiMessage take() throws IOException {
    int opcode = pdu.opcode();
    if (opcode == PduConstants.DATA_OUT) {
      return dataOut();
    }
    if (opcode == PduConstants.NOP_OUT && pdu.u32(PduConstants.TASK_TAG) == PduConstants.NO_TAG) {
      return pingAnswered();
    }
    TaskManagementRequest management =
        opcode == PduConstants.MANAGEMENT ? new TaskManagementRequest(pdu, window) : null;
    if (!pdu.isImmediate() && !window.take(pdu.u32(PduConstants.COMMAND_NUMBER))) {
      boolean _ = pdu.drop();
      return null;
    }
    if (opcode == PduConstants.COMMAND) {
      return command();
    }
    if (!pdu.isImmediate()) {
      window.ended(); // The response follows soon, so these requests need no limit of their own.
    }
    return switch (opcode) {
      case PduConstants.NOP_OUT -> echo();
      case PduConstants.MANAGEMENT ->
          agreed.isDiscovery() ? reject(PduConstants.PROTOCOL_ERROR) : management(management);
      case PduConstants.TEXT -> text();
      case PduConstants.LOGOUT -> logout();
      default -> reject(PduConstants.NOT_SUPPORTED);
    };
  }

  private Rejection reject(int reason) throws IOException {
    boolean _ = pdu.drop();
    return rejection(reason);
  }

  private Rejection rejection(int reason) {
    return new Rejection(reason, ByteBuffer.wrap(pdu.header()));
  }

  private @Nullable IscsiMessage pingAnswered() throws IOException {
    boolean _ = pdu.drop();
    releaseIf(lease.answered(pdu.u32(PduConstants.TRANSFER_TAG)));
    return readyTasks.poll();
  }

  private void releaseIf(boolean isProven) {
    if (isProven) {
      readyTasks.addAll(awaitingLease);
      awaitingLease.clear();
    }
  }

  private IscsiMessage echo() throws IOException {
    ByteBuffer data = pdu.data(Math.min(MAX_ECHO_BYTES, texts.segmentToInitiator()));
    return data == null
        ? rejection(PduConstants.DATA_DIGEST)
        : new Echo(pdu.u32(PduConstants.TASK_TAG), data);
  }

  private IscsiMessage text() throws IOException {
    ByteBuffer data = pdu.data();
    if (data == null) {
      return rejection(PduConstants.DATA_DIGEST);
    }
    try {
      TextRequestHandler.TextAnswer answer =
          texts.answer(
              pdu.has(PduConstants.FINAL),
              pdu.has(PduConstants.CONTINUE),
              pdu.u32(PduConstants.TRANSFER_TAG),
              data);
      return new Text(
          pdu.u32(PduConstants.TASK_TAG),
          pdu.u64(PduConstants.LUN),
          answer,
          texts.segmentToInitiator());
    } catch (TextInput.Malformed e) {
      return rejection(PduConstants.PROTOCOL_ERROR);
    }
  }

  private IscsiMessage logout() throws IOException {
    boolean _ = pdu.drop();
    int tag = pdu.u32(PduConstants.TASK_TAG);
    return switch (pdu.flags() & 0x7f) {
      case CLOSE_SESSION -> new Logout(tag, Logout.DONE);
      case CLOSE_CONNECTION ->
          new Logout(
              tag,
              pdu.u16(PduConstants.CONNECTION) == agreed.cid()
                  ? Logout.DONE
                  : Logout.UNKNOWN_CONNECTION);
      default -> new Logout(tag, Logout.NO_RECOVERY);
    };
  }

  /**
   * Starts a task management function. If the function affects a command that is still waiting for
   * its data, that command has not started executing and is discarded immediately.
   */
  private IscsiMessage management(TaskManagementRequest management) throws IOException {
    boolean _ = pdu.drop();
    boolean found = false;
    for (IscsiTask task : session.tasks().all()) {
      if (!task.isComplete() && management.concerns(task)) {
        boolean _ = memory.forget(task);
        boolean _ = awaitingLease.remove(task) || readyTasks.remove(task);
        session.forget(task);
        found = true;
      }
    }
    session.begin(management, found);
    return management;
  }

  private @Nullable IscsiMessage command() throws IOException {
    if (agreed.isDiscovery()) {
      return refuse(PduConstants.PROTOCOL_ERROR);
    }
    if (session.tasks().size() >= MAX_TASKS) {
      return refuse(PduConstants.TOO_MANY_IMMEDIATE);
    }
    IscsiTask task = session.take(pdu);
    if (task == null) {
      return refuse(PduConstants.TASK_IN_PROGRESS);
    }
    lease.used();
    int length = pdu.length();
    boolean follows =
        task.has(PduConstants.WRITES) && !task.has(PduConstants.FINAL) && !agreed.initialR2t();
    if (length > (agreed.immediateData() ? agreed.firstBurst() : 0)) {
      throw new ProtocolViolation("a command has more immediate data than was negotiated");
    }
    if (length > 0 || follows) {
      allocateInitialBuffer(task, follows ? agreed.firstBurst() : length);
    }
    if (!follows) {
      takeData(task);
      return proceed(task);
    }
    int most = (int) Math.min(agreed.firstBurst(), task.expected());
    // No ping is sent while the unsolicited data is still expected.
    task.expect(DataOutTransfer.unsolicited(length, Math.max(length, most)));
    takeData(task);
    task.setDataTimeout(session.startDataTimeout(most));
    return null;
  }

  private Rejection refuse(int reason) throws IOException {
    if (!pdu.isImmediate()) {
      window.ended();
    }
    return reject(reason);
  }

  /**
   * Allocates a buffer for all the data that the task needs, or at least for the unsolicited data.
   *
   * @param unasked the number of unsolicited bytes
   */
  private void allocateInitialBuffer(IscsiTask task, int unasked) {
    int all = task.wanted();
    if (all == 0 || (memory.tryTake(task, all) && task.allocateBuffer(all))) {
      return;
    }
    int first = Math.min(all, unasked);
    if (!memory.tryTakeUnsolicited(task, first) || !task.allocateBuffer(first)) {
      task.refuse(ScsiStatus.TASK_SET_FULL);
    }
  }

  private void takeData(IscsiTask task) throws IOException {
    int before = task.received();
    if (!task.take(pdu) && !task.hasEnded()) {
      session.sendNotice(new IscsiMessage.Damage(ByteBuffer.wrap(pdu.header())));
      task.lost(DATA_LOST);
    }
    session.count(task.received() - before);
  }

  private @Nullable IscsiMessage dataOut() throws IOException {
    IscsiTask task = session.tasks().get(pdu.u32(PduConstants.TASK_TAG));
    if (task == null) { // The task has already ended.
      boolean _ = pdu.drop();
      return null;
    }
    DataOutTransfer data = task.dataOut();
    if (data == null || (task.isComplete() && task.moved() == 0)) {
      throw new ProtocolViolation("received data for a command that expects none");
    }
    if (data.check(pdu)) {
      takeData(task);
    } else { // The command fails once all its data has arrived (RFC 7143, 7.8 and 7.9).
      boolean _ = pdu.drop();
      task.lost(DATA_LOST);
    }
    if (!pdu.has(PduConstants.FINAL)) {
      return null;
    }
    DualClockTimestamp asked = task.askedAt();
    if (asked != null) {
      releaseIf(lease.seenSince(asked));
    }
    IscsiTask next = proceed(task);
    if (next != null) {
      readyTasks.add(next); // Queue it after the tasks that were waiting for the lease.
    }
    return readyTasks.poll();
  }

  /**
   * Decides the next step for a task when none of its data is in transit. If the task needs more
   * data, this method requests it from the initiator.
   */
  private @Nullable IscsiTask proceed(IscsiTask task) {
    boolean isHere = task.hasEnded() || task.received() == task.wanted();
    // The task's thread is waiting for this piece of data, unless the task was aborted.
    if (task.isComplete()) {
      if (isHere) {
        task.arrived();
      } else if (!task.isAborted()) {
        ask(task);
      }
      return null;
    }
    if (isHere) {
      return complete(task);
    }
    if (task.hasRoom()
        || (memory.tryTake(task, task.wanted()) && task.allocateBuffer(task.wanted()))) {
      ask(task);
    } else {
      task.setDataTimeout(null);
      memory.takeLater(task, task.wanted(), () -> allocateAndRequestData(task));
    }
    return null;
  }

  private void allocateAndRequestData(IscsiTask task) {
    if (session.isCut()) {
      // The session is closed, so no memory was reserved and the initiator will send nothing more.
      return;
    }
    if (task.allocateBuffer(task.wanted())) {
      ask(task);
    } else {
      session.end(task, ScsiStatus.TASK_SET_FULL);
    }
  }

  /**
   * Asks the initiator to send a task's data. The buffer for the data must already be allocated.
   */
  void ask(IscsiTask task) {
    if (task.asked() == 0 || task.received() == 0) {
      // One timeout covers all the bursts.
      task.setDataTimeout(session.startDataTimeout(task.wanted()));
    }
    task.askedAt(lease.now());
    session.sendNotice(task.ask(agreed.maxBurst()));
  }

  private @Nullable IscsiTask complete(IscsiTask task) {
    if (!task.hasEnded() && task.modifies() && !lease.isValid()) {
      awaitingLease.add(task);
      lease.want();
      session.ping();
      return null;
    }
    return task;
  }
}
