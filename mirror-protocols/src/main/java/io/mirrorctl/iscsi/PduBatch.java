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
 * A batch of outgoing iSCSI PDUs. The batch assigns the status sequence numbers, because they must
 * follow the order of sending. Data that spans many segments is sent piece by piece.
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

  private final LoginParameters agreed;
  private final CommandWindow window;
  private final InitiatorLivenessLease lease;
  private final BooleanSupplier dataArrives;
  private final Consumer<IscsiTask> leaving;
  private final GatheringWriteBuffer out;

  /** The buffer in which {@link #out} collects headers and other short items. */
  private final ByteBuffer staging;

  private final Digest digest = new Digest();
  private int status;

  /** A command whose data is only partly in the batch. */
  private @Nullable IscsiTask unfinished;

  /**
   * Whether the data that is being sent is the last data of the current command. If so, the
   * command's response is sent next.
   */
  private boolean ends;

  /** The number of bytes that the batch has already taken from the command's current data. */
  private int sentBytes;

  /** The maximum number of data bytes that the initiator accepts in one PDU. */
  private int segment;

  /**
   * Creates an empty batch.
   *
   * @param status the next status sequence number
   * @param dataArrives returns whether solicited data is in flight, which makes the batch defer a
   *     ping. The batch makes this check because it determines the order of pings and data
   *     requests.
   * @param leaving notified of each command that has ended, before its response is assembled
   */
  PduBatch(
      LoginParameters agreed,
      int status,
      CommandWindow window,
      InitiatorLivenessLease lease,
      BooleanSupplier dataArrives,
      Consumer<IscsiTask> leaving,
      AlignedBuffers memory) {
    this.agreed = agreed;
    this.status = status;
    this.window = window;
    this.lease = lease;
    this.dataArrives = dataArrives;
    this.leaving = leaving;
    this.out = new GatheringWriteBuffer(memory);
    this.staging = out.staging();
    this.segment = agreed.segmentToInitiator();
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
      segments();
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
      case IscsiTask task -> command(task);
      case IscsiMessage.Last last -> add(last.message());
      case IscsiMessage.Ready ready -> ready(ready);
      case IscsiMessage.Part part -> data(part.task(), false);
      case IscsiMessage.Ping _ when dataArrives.getAsBoolean() -> lease.deferPing();
      case IscsiMessage.Ping ping -> {
        int at = begin(PduConstants.NOP_IN, PduConstants.FINAL, PduConstants.NO_TAG, false);
        staging
            .putLong(at + PduConstants.LUN, ping.lun())
            .putInt(at + PduConstants.TRANSFER_TAG, lease.sending());
        end(at, NO_DATA);
      }
      case IscsiMessage.Echo echo -> {
        int at = begin(PduConstants.NOP_IN, PduConstants.FINAL, echo.tag(), true);
        staging.putInt(at + PduConstants.TRANSFER_TAG, PduConstants.NO_TAG);
        end(at, echo.data());
      }
      case TaskManagementRequest management -> {
        int at =
            begin(PduConstants.MANAGEMENT_RESPONSE, PduConstants.FINAL, management.tag(), true);
        staging.put(at + PduConstants.ANSWER, (byte) management.response());
        end(at, NO_DATA);
      }
      case IscsiMessage.Text text -> text(text);
      case IscsiMessage.Logout logout -> {
        int at = begin(PduConstants.LOGOUT_RESPONSE, PduConstants.FINAL, logout.tag(), true);
        staging.put(at + PduConstants.ANSWER, (byte) logout.response());
        staging.putShort(at + PduConstants.TIME2WAIT, (short) agreed.time2Wait());
        end(at, NO_DATA);
      }
      case IscsiMessage.Rejection rejection -> reject(rejection.reason(), rejection.header());
      case IscsiMessage.Damage damage -> reject(PduConstants.DATA_DIGEST, damage.header());
      case IscsiMessage.Event event -> {
        int at = begin(PduConstants.ASYNC, PduConstants.FINAL, PduConstants.NO_TAG, true);
        staging.put(at + PduConstants.EVENT, (byte) event.code());
        staging.putShort(at + PduConstants.TIME2WAIT, (short) agreed.time2Wait());
        end(at, NO_DATA);
      }
    }
  }

  private void reject(int reason, ByteBuffer header) {
    int at = begin(PduConstants.REJECT, PduConstants.FINAL, PduConstants.NO_TAG, true);
    staging.put(at + PduConstants.ANSWER, (byte) reason);
    end(at, header);
  }

  private void ready(IscsiMessage.Ready ready) {
    int at = begin(PduConstants.READY, PduConstants.FINAL, ready.task().tag(), false);
    staging
        .putLong(at + PduConstants.LUN, ready.task().lun())
        .putInt(at + PduConstants.TRANSFER_TAG, ready.number())
        .putInt(at + PduConstants.DATA_NUMBER, ready.number())
        .putInt(at + PduConstants.DATA_OFFSET, (int) ready.offset())
        .putInt(at + PduConstants.LENGTH_WANTED, ready.length());
    end(at, NO_DATA);
  }

  private void text(IscsiMessage.Text text) {
    TextRequestHandler.TextAnswer answer = text.answer();
    int flags =
        (answer.isFinal() ? PduConstants.FINAL : 0)
            | (answer.continues() ? PduConstants.CONTINUE : 0);
    int at = begin(PduConstants.TEXT_RESPONSE, flags, text.tag(), true);
    staging.putInt(at + PduConstants.TRANSFER_TAG, answer.tag());
    if (answer.tag() != PduConstants.NO_TAG) {
      staging.putLong(at + PduConstants.LUN, text.lun());
    }
    end(at, answer.text());
    segment = text.segmentToInitiator();
  }

  private void command(IscsiTask task) {
    leaving.accept(task);
    if (!task.isAnswered()) {
      return;
    }
    if (task.returned() == 0) {
      response(task);
    } else {
      data(task, true);
    }
  }

  private void data(IscsiTask task, boolean isLast) {
    unfinished = task;
    ends = isLast;
    sentBytes = 0;
    segments();
  }

  /**
   * Adds Data-In PDUs for the partly sent command, until all its data has been added or the batch
   * is full.
   */
  private void segments() {
    IscsiTask task = unfinished;
    int all = task.returned();
    while (sentBytes < all && out.hasRoom(MAX_OVERHEAD_BYTES, 1)) {
      int burst = agreed.maxBurst() - (int) ((task.moved() + sentBytes) % agreed.maxBurst());
      int length = Math.min(Math.min(segment, burst), all - sentBytes);
      segment(task, length, length == burst);
      sentBytes += length;
    }
    if (sentBytes == all) {
      unfinished = null;
      if (ends && !task.isGood()) {
        response(task);
      }
    }
  }

  private void segment(IscsiTask task, int length, boolean endsBurst) {
    boolean last = ends && sentBytes + length == task.returned();
    boolean withStatus = last && task.isGood();
    int at =
        begin(
            PduConstants.DATA_IN,
            last || endsBurst ? PduConstants.FINAL : 0,
            task.tag(),
            withStatus);
    staging
        .putInt(at + PduConstants.TRANSFER_TAG, PduConstants.NO_TAG)
        .putInt(at + PduConstants.DATA_NUMBER, task.countDataMessage())
        .putInt(at + PduConstants.DATA_OFFSET, (int) (task.moved() + sentBytes));
    if (withStatus) {
      staging.put(at + PduConstants.FLAGS, (byte) (PduConstants.FINAL | PduConstants.WITH_STATUS));
      residual(at, task);
    }
    end(at, task.returned(sentBytes, length));
  }

  private void response(IscsiTask task) {
    ScsiResult result = task.result();
    int at = begin(PduConstants.RESPONSE, PduConstants.FINAL, task.tag(), true);
    staging
        .put(at + PduConstants.STATUS, (byte) result.status().code())
        .putInt(at + PduConstants.EXPECTED_DATA, task.messages());
    residual(at, task);
    ByteBuffer sense = result.sense();
    if (sense == null) {
      end(at, NO_DATA);
    } else {
      int length = sense.remaining();
      end(at, ByteBuffer.allocate(2 + length).putShort((short) length).put(sense).flip());
    }
  }

  private void residual(int at, IscsiTask task) {
    long over = task.overflow();
    if (over != 0) {
      int flag = over > 0 ? PduConstants.OVERFLOW : PduConstants.UNDERFLOW;
      staging
          .put(at + PduConstants.FLAGS, (byte) (staging.get(at + PduConstants.FLAGS) | flag))
          .putInt(at + PduConstants.RESIDUAL, (int) Math.min(Math.abs(over), 0xffffffffL));
    }
  }

  /** Starts a header, and returns its position in the staging buffer. */
  private int begin(int opcode, int flags, int tag, boolean hasStatus) {
    int at = staging.position();
    staging.put(ZEROES);
    staging
        .put(at, (byte) opcode)
        .put(at + PduConstants.FLAGS, (byte) flags)
        .putInt(at + PduConstants.TASK_TAG, tag)
        .putInt(at + PduConstants.STATUS_NUMBER, hasStatus ? status++ : status)
        .putInt(at + PduConstants.EXPECTED_COMMAND, window.expected())
        .putInt(at + PduConstants.HIGHEST_COMMAND, window.highest());
    return at;
  }

  /** Completes a PDU with its data, which must remain unchanged until it has been sent. */
  private void end(int at, ByteBuffer data) {
    int length = data.remaining();
    staging.putInt(at + PduConstants.EXTRA_WORDS, length);
    if (agreed.headerDigest()) {
      staging.putInt(digest.add(staging.slice(at, PduConstants.HEADER_BYTES)).end());
    }
    if (length == 0) {
      return;
    }
    if (agreed.dataDigest()) {
      digest.add(data);
    }
    out.addData(data);
    int padding = PduConstants.padding(length);
    if (padding > 0) {
      staging.put(ZEROES, 0, padding);
    }
    if (agreed.dataDigest()) {
      staging.putInt(digest.add(ByteBuffer.wrap(ZEROES, 0, padding)).end());
    }
  }
}
