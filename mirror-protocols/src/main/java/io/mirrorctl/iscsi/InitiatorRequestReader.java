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
 * to execute. The reader holds back a command until all of the command's data has arrived. The
 * reader returns a write command only if the {@link InitiatorLivenessLease} is valid.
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
   * The sense data for "ABORTED COMMAND, protocol service CRC error". The target reports this sense
   * data for CRC errors and for any other loss of data from the initiator.
   */
  private static final Sense DATA_LOST = new Sense(0xb, 0x4705);

  private static final int CLOSE_SESSION = 0;
  private static final int CLOSE_CONNECTION = 1;

  private final IscsiSession session;
  private final PduReader pdu;
  private final LoginParameters parameters;
  private final CommandWindow window;
  private final SessionMemoryBudget memory;
  private final InitiatorLivenessLease lease;
  private final TextRequestHandler textHandler;

  /** Writes that have their data and are waiting for the response to a ping. */
  private final List<IscsiTask> awaitingLease = new ArrayList<>();

  /**
   * The tasks that are ready to execute. For example, a write that was waiting for the initiator to
   * answer a ping joins this queue when the answer arrives.
   */
  private final ArrayDeque<IscsiTask> readyTasks = new ArrayDeque<>();

  InitiatorRequestReader(
      IscsiSession session,
      PduReader pdu,
      LoginParameters parameters,
      CommandWindow window,
      SessionMemoryBudget memory,
      InitiatorLivenessLease lease,
      TextRequestHandler textHandler) {
    this.session = session;
    this.pdu = pdu;
    this.parameters = parameters;
    this.window = window;
    this.memory = memory;
    this.lease = lease;
    this.textHandler = textHandler;
  }

  /** Returns whether a request is available immediately or has begun to arrive. */
  boolean hasBufferedInput() {
    return !readyTasks.isEmpty() || pdu.hasBufferedInput();
  }

  /**
   * Waits for the next request to execute. Returns null if the stream ends before a request is
   * ready.
   */
  @Nullable IscsiMessage next() throws IOException {
    IscsiMessage message = readyTasks.poll();
    while (message == null) {
      if (!pdu.next()) {
        return null;
      }
      message = readPdu();
    }
    return message;
  }

  /** Returns the next request to execute if it has arrived completely, and null otherwise. */
  @Nullable IscsiMessage tryNext() throws IOException {
    IscsiMessage message = readyTasks.poll();
    while (message == null && pdu.tryNext()) {
      message = readPdu();
    }
    return message;
  }

  /**
   * Reads the rest of the current PDU, after its header has been read. Returns null if the PDU does
   * not make any request ready to execute.
   */
  private @Nullable IscsiMessage readPdu() throws IOException {
    int opcode = pdu.opcode();
    if (opcode == PduConstants.DATA_OUT) {
      return readDataOut();
    }
    if (opcode == PduConstants.NOP_OUT && pdu.u32(PduConstants.TASK_TAG) == PduConstants.NO_TAG) {
      return onPingResponse();
    }
    TaskManagementRequest management =
        opcode == PduConstants.MANAGEMENT ? new TaskManagementRequest(pdu, window) : null;
    if (!pdu.isImmediate() && !window.accept(pdu.u32(PduConstants.CMD_SN))) {
      boolean _ = pdu.skipData();
      return null;
    }
    if (opcode == PduConstants.COMMAND) {
      return readCommand();
    }
    if (!pdu.isImmediate()) {
      window
          .onCommandEnded(); // The response follows soon, so these requests need no limit of their
      // own.
    }
    return switch (opcode) {
      case PduConstants.NOP_OUT -> readNopOut();
      case PduConstants.MANAGEMENT ->
          parameters.isDiscovery()
              ? reject(PduConstants.PROTOCOL_ERROR)
              : startTaskManagement(management);
      case PduConstants.TEXT -> readText();
      case PduConstants.LOGOUT -> readLogout();
      default -> reject(PduConstants.NOT_SUPPORTED);
    };
  }

  private Rejection reject(int reason) throws IOException {
    boolean _ = pdu.skipData();
    return rejection(reason);
  }

  private Rejection rejection(int reason) {
    return new Rejection(reason, ByteBuffer.wrap(pdu.header()));
  }

  private @Nullable IscsiMessage onPingResponse() throws IOException {
    boolean _ = pdu.skipData();
    releaseWaitingWritesIf(lease.onPingResponse(pdu.u32(PduConstants.TRANSFER_TAG)));
    return readyTasks.poll();
  }

  private void releaseWaitingWritesIf(boolean leaseValid) {
    if (leaseValid) {
      readyTasks.addAll(awaitingLease);
      awaitingLease.clear();
    }
  }

  private IscsiMessage readNopOut() throws IOException {
    ByteBuffer data = pdu.data(Math.min(MAX_ECHO_BYTES, textHandler.segmentToInitiator()));
    return data == null
        ? rejection(PduConstants.DATA_DIGEST_ERROR)
        : new Echo(pdu.u32(PduConstants.TASK_TAG), data);
  }

  private IscsiMessage readText() throws IOException {
    ByteBuffer data = pdu.data();
    if (data == null) {
      return rejection(PduConstants.DATA_DIGEST_ERROR);
    }
    try {
      TextRequestHandler.TextResponse answer =
          textHandler.handle(
              pdu.has(PduConstants.FINAL),
              pdu.has(PduConstants.CONTINUE),
              pdu.u32(PduConstants.TRANSFER_TAG),
              data);
      return new Text(
          pdu.u32(PduConstants.TASK_TAG),
          pdu.u64(PduConstants.LUN),
          answer,
          textHandler.segmentToInitiator());
    } catch (TextInput.MalformedException e) {
      return rejection(PduConstants.PROTOCOL_ERROR);
    }
  }

  private IscsiMessage readLogout() throws IOException {
    boolean _ = pdu.skipData();
    int tag = pdu.u32(PduConstants.TASK_TAG);
    return switch (pdu.flags() & 0x7f) {
      case CLOSE_SESSION -> new Logout(tag, Logout.DONE);
      case CLOSE_CONNECTION ->
          new Logout(
              tag,
              pdu.u16(PduConstants.CID) == parameters.cid()
                  ? Logout.DONE
                  : Logout.UNKNOWN_CONNECTION);
      default -> new Logout(tag, Logout.NO_RECOVERY);
    };
  }

  /**
   * Starts a task management function. Any affected command that is still waiting for its data is
   * discarded immediately, because it has not started executing.
   */
  private IscsiMessage startTaskManagement(TaskManagementRequest management) throws IOException {
    boolean _ = pdu.skipData();
    boolean found = false;
    for (IscsiTask task : session.tasks().all()) {
      if (!task.isDispatched() && management.affects(task)) {
        boolean _ = memory.cancel(task);
        boolean _ = awaitingLease.remove(task) || readyTasks.remove(task);
        session.discardUndispatched(task);
        found = true;
      }
    }
    session.startTaskManagement(management, found);
    return management;
  }

  private @Nullable IscsiMessage readCommand() throws IOException {
    if (parameters.isDiscovery()) {
      return rejectCommand(PduConstants.PROTOCOL_ERROR);
    }
    if (session.tasks().size() >= MAX_TASKS) {
      return rejectCommand(PduConstants.TOO_MANY_IMMEDIATE);
    }
    IscsiTask task = session.createTask(pdu);
    if (task == null) {
      return rejectCommand(PduConstants.TASK_IN_PROGRESS);
    }
    lease.onCommand();
    int length = pdu.length();
    boolean hasUnsolicitedData =
        task.has(PduConstants.WRITES) && !task.has(PduConstants.FINAL) && !parameters.initialR2t();
    if (length > (parameters.immediateData() ? parameters.firstBurst() : 0)) {
      throw new ProtocolViolation("a command has more immediate data than was negotiated");
    }
    if (length > 0 || hasUnsolicitedData) {
      allocateInitialBuffer(task, hasUnsolicitedData ? parameters.firstBurst() : length);
    }
    if (!hasUnsolicitedData) {
      readData(task);
      return proceed(task);
    }
    int maxUnsolicited = (int) Math.min(parameters.firstBurst(), task.expectedLength());
    // No ping is sent while the unsolicited data is still expected.
    task.expect(DataOutTransfer.unsolicited(length, Math.max(length, maxUnsolicited)));
    readData(task);
    task.setDataTimeout(session.startDataTimeout(maxUnsolicited));
    return null;
  }

  private Rejection rejectCommand(int reason) throws IOException {
    if (!pdu.isImmediate()) {
      window.onCommandEnded();
    }
    return reject(reason);
  }

  /**
   * Allocates a buffer for all the data that the task needs, or at least for the unsolicited data.
   *
   * @param unsolicitedBytes the number of unsolicited bytes
   */
  private void allocateInitialBuffer(IscsiTask task, int unsolicitedBytes) {
    int neededBytes = task.neededBytes();
    if (neededBytes == 0
        || (memory.tryReserve(task, neededBytes) && task.allocateBuffer(neededBytes))) {
      return;
    }
    int first = Math.min(neededBytes, unsolicitedBytes);
    if (!memory.tryReserveUnsolicited(task, first) || !task.allocateBuffer(first)) {
      task.refuse(ScsiStatus.TASK_SET_FULL);
    }
  }

  private void readData(IscsiTask task) throws IOException {
    int before = task.received();
    if (!task.readData(pdu) && !task.hasEnded()) {
      session.sendNotice(new IscsiMessage.DataDigestError(ByteBuffer.wrap(pdu.header())));
      task.onDataLost(DATA_LOST);
    }
    session.countWrittenBytes(task.received() - before);
  }

  private @Nullable IscsiMessage readDataOut() throws IOException {
    IscsiTask task = session.tasks().get(pdu.u32(PduConstants.TASK_TAG));
    if (task == null) { // The task has already ended.
      boolean _ = pdu.skipData();
      return null;
    }
    DataOutTransfer data = task.dataOut();
    if (data == null || (task.isDispatched() && task.transferredBytes() == 0)) {
      throw new ProtocolViolation("received data for a command that expects none");
    }
    if (data.check(pdu)) {
      readData(task);
    } else { // The command fails once all its data has arrived (RFC 7143, 7.8 and 7.9).
      boolean _ = pdu.skipData();
      task.onDataLost(DATA_LOST);
    }
    if (!pdu.has(PduConstants.FINAL)) {
      return null;
    }
    DualClockTimestamp requestedAt = task.dataRequestedAt();
    if (requestedAt != null) {
      releaseWaitingWritesIf(lease.renewFrom(requestedAt));
    }
    IscsiTask next = proceed(task);
    if (next != null) {
      readyTasks.add(next); // Queue it after the tasks that were waiting for the lease.
    }
    return readyTasks.poll();
  }

  /**
   * Decides the next step for a task that has no data in transit. If the task needs more data, this
   * method requests the data from the initiator.
   */
  private @Nullable IscsiTask proceed(IscsiTask task) {
    boolean hasAllData = task.hasEnded() || task.received() == task.neededBytes();
    // The task's thread is waiting for this piece of data, unless the task was aborted.
    if (task.isDispatched()) {
      if (hasAllData) {
        task.onDataArrived();
      } else if (!task.isAborted()) {
        requestData(task);
      }
      return null;
    }
    if (hasAllData) {
      return readyOrAwaitLease(task);
    }
    if (task.hasFullBuffer()
        || (memory.tryReserve(task, task.neededBytes())
            && task.allocateBuffer(task.neededBytes()))) {
      requestData(task);
    } else {
      task.setDataTimeout(null);
      memory.reserveAsync(task, task.neededBytes(), () -> allocateAndRequestData(task));
    }
    return null;
  }

  private void allocateAndRequestData(IscsiTask task) {
    if (session.isTerminated()) {
      // The session is closed, so no memory was reserved and the initiator will send nothing more.
      return;
    }
    if (task.allocateBuffer(task.neededBytes())) {
      requestData(task);
    } else {
      session.failUndispatched(task, ScsiStatus.TASK_SET_FULL);
    }
  }

  /**
   * Asks the initiator to send a task's data. The buffer for the data must already be allocated.
   */
  void requestData(IscsiTask task) {
    if (task.r2tCount() == 0 || task.received() == 0) {
      // One timeout covers all the bursts.
      task.setDataTimeout(session.startDataTimeout(task.neededBytes()));
    }
    task.dataRequestedAt(lease.now());
    session.sendNotice(task.nextR2t(parameters.maxBurst()));
  }

  private @Nullable IscsiTask readyOrAwaitLease(IscsiTask task) {
    if (!task.hasEnded() && task.modifies() && !lease.isValid()) {
      awaitingLease.add(task);
      lease.requestRenewal();
      session.ping();
      return null;
    }
    return task;
  }
}
