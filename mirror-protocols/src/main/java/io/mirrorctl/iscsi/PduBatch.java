package io.mirrorctl.iscsi;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.iscsi.PduConstants.Digest;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.GatheringWriteBuffer;
import io.mirrorctl.net.OutgoingMessageQueue;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * A batch of outgoing iSCSI PDUs. The batch assigns the status sequence numbers, because the
 * numbers must match the order in which the PDUs are sent. Data that needs many PDUs can span
 * several batches.
 *
 * <p>Threading: used by one thread at a time.
 */
final class PduBatch implements OutgoingMessageQueue.BatchEncoder<IscsiMessage> {
  /**
   * The maximum space that a PDU needs in addition to its data: header, sense data or text, and
   * digests.
   */
  private static final int MAX_OVERHEAD_BYTES = 512;

  private static final ByteBuffer NO_DATA = ByteBuffer.allocate(0);
  private static final byte[] ZEROES = new byte[PduConstants.HEADER_BYTES];

  private final LoginParameters parameters;
  private final CommandWindow window;
  private final InitiatorLivenessLease lease;
  private final BooleanSupplier isDataArriving;
  private final Consumer<IscsiTask> retireTask;
  private final GatheringWriteBuffer out;

  /** The buffer in which {@link #out} collects headers and other short items. */
  private final ByteBuffer staging;

  private final Digest digest = new Digest();
  private int statSn;

  /** A command whose data is only partly in the batch. */
  private @Nullable IscsiTask unfinished;

  /**
   * Whether the batch is sending the last buffer of the current command's read data. If so, the
   * command's response is sent next.
   */
  private boolean isLastPiece;

  /**
   * The number of bytes from the command's current buffer of read data that are already packed into
   * PDUs.
   */
  private int sentBytes;

  /** The maximum number of data bytes that the initiator accepts in one PDU. */
  private int maxSegmentBytes;

  /**
   * Creates an empty batch.
   *
   * @param statSn the next status sequence number
   * @param isDataArriving returns whether solicited data is in flight, which makes the batch defer
   *     a ping. The batch makes this check because it determines the order of pings and data
   *     requests.
   * @param retireTask notified of each command that has ended, before its response is assembled
   */
  PduBatch(
      LoginParameters parameters,
      int statSn,
      CommandWindow window,
      InitiatorLivenessLease lease,
      BooleanSupplier isDataArriving,
      Consumer<IscsiTask> retireTask,
      AlignedBuffers memory) {
    this.parameters = parameters;
    this.statSn = statSn;
    this.window = window;
    this.lease = lease;
    this.isDataArriving = isDataArriving;
    this.retireTask = retireTask;
    this.out = new GatheringWriteBuffer(memory);
    this.staging = out.staging();
    this.maxSegmentBytes = parameters.segmentToInitiator();
  }

  @Override
  public boolean hasRoom() {
    return unfinished == null && out.hasRoom(MAX_OVERHEAD_BYTES, 1);
  }

  @Override
  public long bytes() {
    long rest = unfinished == null ? 0 : unfinished.returned() - sentBytes;
    return out.bytes() + rest;
  }

  @Override
  public boolean writeTo(BlockingByteStream transport, boolean mayWait) throws IOException {
    while (out.writeTo(transport, mayWait)) {
      if (unfinished == null) {
        return true;
      }
      out.clear();
      addDataInPdus();
    }
    return false;
  }

  @Override
  public void clear() {
    out.clear();
    unfinished = null;
  }

  @Override
  public void close() {
    out.close();
  }

  @Override
  public void add(IscsiMessage message) {
    switch (message) {
      case IscsiTask task -> addCommandResult(task);
      case IscsiMessage.ShutdownResponse last -> add(last.message());
      case IscsiMessage.ReadyToTransfer ready -> addR2t(ready);
      case IscsiMessage.DataInPiece part -> addData(part.task(), false);
      case IscsiMessage.Ping _ when isDataArriving.getAsBoolean() -> lease.deferPing();
      case IscsiMessage.Ping ping -> {
        int at = beginPdu(PduConstants.NOP_IN, PduConstants.FINAL, PduConstants.NO_TAG, false);
        staging
            .putLong(at + PduConstants.LUN, ping.lun())
            .putInt(at + PduConstants.TRANSFER_TAG, lease.beginPing());
        endPdu(at, NO_DATA);
      }
      case IscsiMessage.Echo echo -> {
        int at = beginPdu(PduConstants.NOP_IN, PduConstants.FINAL, echo.tag(), true);
        staging.putInt(at + PduConstants.TRANSFER_TAG, PduConstants.NO_TAG);
        endPdu(at, echo.data());
      }
      case TaskManagementRequest management -> {
        int at =
            beginPdu(PduConstants.MANAGEMENT_RESPONSE, PduConstants.FINAL, management.tag(), true);
        staging.put(at + PduConstants.RESPONSE_CODE, (byte) management.response());
        endPdu(at, NO_DATA);
      }
      case IscsiMessage.Text text -> addTextResponse(text);
      case IscsiMessage.Logout logout -> {
        int at = beginPdu(PduConstants.LOGOUT_RESPONSE, PduConstants.FINAL, logout.tag(), true);
        staging.put(at + PduConstants.RESPONSE_CODE, (byte) logout.response());
        staging.putShort(at + PduConstants.TIME2WAIT, (short) parameters.time2Wait());
        endPdu(at, NO_DATA);
      }
      case IscsiMessage.Rejection rejection -> addReject(rejection.reason(), rejection.header());
      case IscsiMessage.DataDigestError damage ->
          addReject(PduConstants.DATA_DIGEST_ERROR, damage.header());
      case IscsiMessage.AsyncEvent event -> {
        int at = beginPdu(PduConstants.ASYNC, PduConstants.FINAL, PduConstants.NO_TAG, true);
        staging.put(at + PduConstants.EVENT, (byte) event.code());
        staging.putShort(at + PduConstants.TIME2WAIT, (short) parameters.time2Wait());
        endPdu(at, NO_DATA);
      }
    }
  }

  private void addReject(int reason, ByteBuffer header) {
    int at = beginPdu(PduConstants.REJECT, PduConstants.FINAL, PduConstants.NO_TAG, true);
    staging.put(at + PduConstants.RESPONSE_CODE, (byte) reason);
    endPdu(at, header);
  }

  private void addR2t(IscsiMessage.ReadyToTransfer ready) {
    int at = beginPdu(PduConstants.R2T, PduConstants.FINAL, ready.task().tag(), false);
    staging
        .putLong(at + PduConstants.LUN, ready.task().lun())
        .putInt(at + PduConstants.TRANSFER_TAG, ready.number())
        .putInt(at + PduConstants.DATA_SN, ready.number())
        .putInt(at + PduConstants.DATA_OFFSET, (int) ready.offset())
        .putInt(at + PduConstants.DESIRED_TRANSFER_LENGTH, ready.length());
    endPdu(at, NO_DATA);
  }

  private void addTextResponse(IscsiMessage.Text text) {
    TextRequestHandler.TextResponse answer = text.answer();
    int flags =
        (answer.isFinal() ? PduConstants.FINAL : 0)
            | (answer.continues() ? PduConstants.CONTINUE : 0);
    int at = beginPdu(PduConstants.TEXT_RESPONSE, flags, text.tag(), true);
    staging.putInt(at + PduConstants.TRANSFER_TAG, answer.tag());
    if (answer.tag() != PduConstants.NO_TAG) {
      staging.putLong(at + PduConstants.LUN, text.lun());
    }
    endPdu(at, answer.text());
    maxSegmentBytes = text.segmentToInitiator();
  }

  private void addCommandResult(IscsiTask task) {
    retireTask.accept(task);
    if (!task.hasResponse()) {
      return;
    }
    if (task.returned() == 0) {
      addScsiResponse(task);
    } else {
      addData(task, true);
    }
  }

  private void addData(IscsiTask task, boolean isLast) {
    unfinished = task;
    isLastPiece = isLast;
    sentBytes = 0;
    addDataInPdus();
  }

  /**
   * Adds Data-In PDUs for the partly sent command, until all its data has been added or the batch
   * is full.
   */
  private void addDataInPdus() {
    IscsiTask task = unfinished;
    int all = task.returned();
    while (sentBytes < all && out.hasRoom(MAX_OVERHEAD_BYTES, 1)) {
      int burst =
          parameters.maxBurst()
              - (int) ((task.transferredBytes() + sentBytes) % parameters.maxBurst());
      int length = Math.min(Math.min(maxSegmentBytes, burst), all - sentBytes);
      addDataInPdu(task, length, length == burst);
      sentBytes += length;
    }
    if (sentBytes == all) {
      unfinished = null;
      if (isLastPiece && !task.isGood()) {
        addScsiResponse(task);
      }
    }
  }

  private void addDataInPdu(IscsiTask task, int length, boolean endsBurst) {
    boolean last = isLastPiece && sentBytes + length == task.returned();
    boolean withStatus = last && task.isGood();
    int at =
        beginPdu(
            PduConstants.DATA_IN,
            last || endsBurst ? PduConstants.FINAL : 0,
            task.tag(),
            withStatus);
    staging
        .putInt(at + PduConstants.TRANSFER_TAG, PduConstants.NO_TAG)
        .putInt(at + PduConstants.DATA_SN, task.nextDataSn())
        .putInt(at + PduConstants.DATA_OFFSET, (int) (task.transferredBytes() + sentBytes));
    if (withStatus) {
      staging.put(at + PduConstants.FLAGS, (byte) (PduConstants.FINAL | PduConstants.WITH_STATUS));
      putResidual(at, task);
    }
    endPdu(at, task.returned(sentBytes, length));
  }

  private void addScsiResponse(IscsiTask task) {
    ScsiResult result = task.result();
    int at = beginPdu(PduConstants.RESPONSE, PduConstants.FINAL, task.tag(), true);
    staging
        .put(at + PduConstants.STATUS, (byte) result.status().code())
        .putInt(at + PduConstants.EXP_DATA_SN, task.expDataSn());
    putResidual(at, task);
    ByteBuffer sense = result.sense();
    if (sense == null) {
      endPdu(at, NO_DATA);
    } else {
      int length = sense.remaining();
      endPdu(at, ByteBuffer.allocate(2 + length).putShort((short) length).put(sense).flip());
    }
  }

  private void putResidual(int at, IscsiTask task) {
    long residual = task.residual();
    if (residual != 0) {
      int flag = residual > 0 ? PduConstants.OVERFLOW : PduConstants.UNDERFLOW;
      staging
          .put(at + PduConstants.FLAGS, (byte) (staging.get(at + PduConstants.FLAGS) | flag))
          .putInt(at + PduConstants.RESIDUAL, (int) Math.min(Math.abs(residual), 0xffffffffL));
    }
  }

  /** Starts a header, and returns its position in the staging buffer. */
  private int beginPdu(int opcode, int flags, int tag, boolean hasStatus) {
    int at = staging.position();
    staging.put(ZEROES);
    staging
        .put(at, (byte) opcode)
        .put(at + PduConstants.FLAGS, (byte) flags)
        .putInt(at + PduConstants.TASK_TAG, tag)
        .putInt(at + PduConstants.STAT_SN, hasStatus ? statSn++ : statSn)
        .putInt(at + PduConstants.EXP_CMD_SN, window.expCmdSn())
        .putInt(at + PduConstants.MAX_CMD_SN, window.maxCmdSn());
    return at;
  }

  /**
   * Appends the data to a PDU and completes the PDU. The data must remain unchanged until the PDU
   * has been sent.
   */
  private void endPdu(int at, ByteBuffer data) {
    int length = data.remaining();
    staging.putInt(at + PduConstants.TOTAL_AHS_LENGTH, length);
    if (parameters.headerDigest()) {
      staging.putInt(digest.add(staging.slice(at, PduConstants.HEADER_BYTES)).finish());
    }
    if (length == 0) {
      return;
    }
    if (parameters.dataDigest()) {
      digest.add(data);
    }
    out.addData(data);
    int padding = PduConstants.padding(length);
    if (padding > 0) {
      staging.put(ZEROES, 0, padding);
    }
    if (parameters.dataDigest()) {
      staging.putInt(digest.add(ByteBuffer.wrap(ZEROES, 0, padding)).finish());
    }
  }
}
