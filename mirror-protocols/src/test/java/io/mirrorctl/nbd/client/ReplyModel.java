package io.mirrorctl.nbd.client;

import io.mirrorctl.nbd.NbdProtocolConstants;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * A simple model that decodes a complete stream of replies. The model is the test oracle for {@link
 * ReplyReader}, which receives the stream in pieces.
 */
final class ReplyModel {
  /** A request at the protocol level. */
  record Request(int command, long offset, int length) {}

  /** The result of decoding a stream: the replies in order, and whether the stream is invalid. */
  static final class Decoded {
    final List<Reply> replies = new ArrayList<>();
    boolean broken;
  }

  /**
   * One reply, which contains an error, the data of a read, or extents as alternating lengths and
   * states.
   */
  @SuppressWarnings("ArrayRecordComponent") // The arrays are compared explicitly.
  record Reply(long cookie, boolean error, byte[] data, List<Long> extents) {}

  private static final class InvalidStream extends Exception {
    private static final long serialVersionUID = 1L;
  }

  private static final class Incomplete extends Exception {
    private static final long serialVersionUID = 1L;
  }

  private static final class Progress {
    private final byte[] data;
    private final boolean[] seen;
    private List<Long> extents;
    private boolean error;

    private Progress(Request request) {
      int bytes = request.command() == NbdProtocolConstants.CMD_READ ? request.length() : 0;
      data = new byte[bytes];
      seen = new boolean[bytes];
    }
  }

  private final ByteBuffer in;
  private final Map<Long, Request> open;
  private final boolean chunks;
  private final int context;
  private final Map<Long, Progress> progress = new HashMap<>();
  private final Decoded decoded = new Decoded();

  private ReplyModel(byte[] stream, Map<Long, Request> requests, boolean chunks, int context) {
    this.in = ByteBuffer.wrap(stream);
    this.open = new HashMap<>(requests);
    this.chunks = chunks;
    this.context = context;
  }

  static Decoded of(byte[] stream, Map<Long, Request> requests, boolean chunks, int context) {
    var model = new ReplyModel(stream, requests, chunks, context);
    try {
      while (true) {
        model.reply();
      }
    } catch (Incomplete e) {
      return model.decoded;
    } catch (InvalidStream e) {
      model.decoded.broken = true;
      return model.decoded;
    }
  }

  private void reply() throws InvalidStream, Incomplete {
    need(4);
    int magic = in.getInt(in.position());
    if (magic == NbdProtocolConstants.SIMPLE_REPLY_MAGIC) {
      need(16);
      in.getInt();
      int error = in.getInt();
      long cookie = in.getLong();
      simple(cookie, request(cookie), error);
    } else if (magic == NbdProtocolConstants.STRUCTURED_REPLY_MAGIC && chunks) {
      need(20);
      in.getInt();
      boolean last = (in.getShort() & 1) != 0;
      int type = in.getShort() & 0xffff;
      long cookie = in.getLong();
      long length = in.getInt() & 0xffff_ffffL;
      Request request = request(cookie);
      chunk(cookie, request, type, length, last);
      if (last) {
        end(cookie, request);
      }
    } else {
      throw new InvalidStream();
    }
  }

  private void simple(long cookie, Request request, int error) throws InvalidStream, Incomplete {
    boolean read = request.command() == NbdProtocolConstants.CMD_READ;
    check(!(read && chunks));
    check(error != 0 || request.command() != NbdProtocolConstants.CMD_BLOCK_STATUS);
    Progress now = progress(cookie, request);
    if (error != 0) {
      refuse(now, error);
    } else if (read) {
      need(request.length());
      in.get(now.data);
      java.util.Arrays.fill(now.seen, true);
    }
    end(cookie, request);
  }

  private void chunk(long cookie, Request request, int type, long length, boolean last)
      throws InvalidStream, Incomplete {
    Progress now = progress(cookie, request);
    if (type >= 1 << 15) {
      boolean withOffset = type == NbdProtocolConstants.REPLY_TYPE_ERROR_OFFSET;
      check(length >= (withOffset ? 14 : 6) && length <= 4096 + 14);
      need((int) length);
      int end = in.position() + (int) length;
      int error = in.getInt();
      int text = in.getShort() & 0xffff;
      check(error != 0 && text <= 4096 && 6 + text + (withOffset ? 8 : 0) <= length);
      if (withOffset) {
        in.position(in.position() + text);
        long at = in.getLong() - request.offset();
        check(at >= 0 && at < Math.max(1, request.length()));
      }
      in.position(end);
      refuse(now, error);
      return;
    }
    switch (type) {
      case NbdProtocolConstants.REPLY_TYPE_NONE -> check(length == 0 && last);
      case NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA -> {
        check(
            request.command() == NbdProtocolConstants.CMD_READ
                && length > 8
                && length - 8 <= request.length());
        need(8);
        int at = place(now, request, in.getLong(), length - 8);
        need((int) length - 8);
        in.get(now.data, at, (int) length - 8);
      }
      case NbdProtocolConstants.REPLY_TYPE_OFFSET_HOLE -> {
        check(request.command() == NbdProtocolConstants.CMD_READ && length == 12);
        need(12);
        long offset = in.getLong();
        place(now, request, offset, in.getInt() & 0xffff_ffffL);
      }
      case NbdProtocolConstants.REPLY_TYPE_BLOCK_STATUS -> {
        check(
            request.command() == NbdProtocolConstants.CMD_BLOCK_STATUS
                && length >= 12
                && length % 8 == 4);
        check(length <= 4 + (8 << 20));
        need(4);
        check(in.getInt() == context && now.extents == null);
        now.extents = new ArrayList<>();
        long sum = 0;
        for (long i = 0; i < length / 8; i++) {
          need(8);
          long extent = in.getInt() & 0xffff_ffffL;
          check(extent > 0 && sum < request.length());
          now.extents.add(Math.min(extent, request.length() - sum));
          now.extents.add((long) in.getInt() & 3);
          sum += extent;
        }
      }
      default -> throw new InvalidStream();
    }
  }

  private static int place(Progress now, Request request, long offset, long length)
      throws InvalidStream {
    boolean inside =
        length > 0
            && offset >= request.offset()
            && offset - request.offset() <= request.length() - length;
    check(inside);
    int at = (int) (offset - request.offset());
    for (int i = at; i < at + length; i++) {
      check(!now.seen[i]);
      now.seen[i] = true;
    }
    return at;
  }

  private static void refuse(Progress now, int error) throws InvalidStream {
    // ESHUTDOWN means that the server is shutting down, which ends the stream like invalid data
    // does.
    check(error != NbdProtocolConstants.ESHUTDOWN);
    now.error = true;
  }

  private void end(long cookie, Request request) throws InvalidStream {
    Progress now = progress(cookie, request);
    if (!now.error) {
      for (boolean byteSeen : now.seen) {
        check(byteSeen);
      }
      check(request.command() != NbdProtocolConstants.CMD_BLOCK_STATUS || now.extents != null);
    }
    open.remove(cookie);
    decoded.replies.add(
        new Reply(cookie, now.error, now.data, now.extents == null ? List.of() : now.extents));
  }

  private Request request(long cookie) throws InvalidStream {
    check(open.containsKey(cookie));
    return open.get(cookie);
  }

  private Progress progress(long cookie, Request request) {
    return progress.computeIfAbsent(cookie, _ -> new Progress(request));
  }

  private void need(int bytes) throws Incomplete {
    if (in.remaining() < bytes) {
      throw new Incomplete();
    }
  }

  private static void check(boolean sane) throws InvalidStream {
    if (!sane) {
      throw new InvalidStream();
    }
  }
}
