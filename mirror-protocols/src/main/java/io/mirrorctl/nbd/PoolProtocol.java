package io.mirrorctl.nbd;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.ImageBuilds.Base;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageProgress;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.core.pool.PoolImage;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.TreeMap;
import java.util.UUID;

/**
 * The private NBD option that carries the operations on a pool, and its text records; see
 * docs/reference/formats.md. The decoding methods throw an {@link IllegalArgumentException} for a
 * malformed text.
 */
public final class PoolProtocol {
  /**
   * The option, whose data is a request. The server sends the reply in one or more {@link
   * #REP_POOL} parts, and then an acknowledgement.
   */
  public static final int OPT_POOL = 0x4d52_0060;

  /**
   * A reply to {@link #OPT_POOL}: the next bytes of the reply's text in UTF-8. An empty part says
   * that the pool is still working on the request.
   */
  public static final int REP_POOL = 0x4d52_0060;

  private static final String REQUEST = "mirrorctl-pool-request";
  private static final String REPLY = "mirrorctl-pool-reply";
  private static final int MAX_MESSAGE_CHARS = 1000;
  private static final int MAX_NODE = 1024;

  private PoolProtocol() {}

  public static String encode(PoolRequest request) {
    var text = new TextRecordReader.Writer(REQUEST, 1);
    text.line("pool", request.pool());
    request.node().ifPresent(n -> text.line("node", n.cluster(), n.node(), n.incarnation()));
    switch (request.operation()) {
      case PoolRequest.Status _ -> text.line("operation", "status-with-damage");
      case PoolRequest.Supports(var feature) -> text.line("operation", feature.key());
      case PoolRequest.Create(var file, var size) -> writeSized(text, "create", file, size);
      case PoolRequest.Extend(var file, var size) -> writeSized(text, "extend", file, size);
      case PoolRequest.Rename(var from, var to) -> {
        text.line("operation", "rename");
        text.line("file", from);
        text.line("to", to);
      }
      case PoolRequest.RemovalTicket _ -> text.line("operation", "removal-ticket");
      case PoolRequest.Remove(var file, var ticket) -> {
        text.line("operation", "remove");
        text.line("file", file);
        ticket.ifPresent(value -> text.line("ticket", value));
      }
      case PoolRequest.Fence(var departed) -> {
        text.line("operation", "fence");
        new TreeMap<>(departed).forEach((node, last) -> text.line("departed", node, last));
      }
      case PoolRequest.Claim(var cluster) -> {
        text.line("operation", "claim");
        text.line("cluster", cluster);
      }
      case PoolRequest.PrepareImage(var id, var member, long size, int sector) -> {
        writeImageOperation(text, "prepare-image", id);
        text.line("file", member);
        text.line("size", size);
        text.line("sector", sector);
      }
      case PoolRequest.ActivateImage(var id, var time) -> {
        writeImageOperation(text, "activate-image", id);
        text.line("time", time);
      }
      case PoolRequest.QueryProgress(var id) -> writeImageOperation(text, "image-progress", id);
      case PoolRequest.FinishImage(var id) -> writeImageOperation(text, "finish-image", id);
      case PoolRequest.AbandonImage(var id) -> writeImageOperation(text, "abandon-image", id);
      case PoolRequest.RemoveImage(var id, var ticket) -> {
        writeImageOperation(text, "remove-image", id);
        ticket.ifPresent(value -> text.line("ticket", value));
      }
      case PoolRequest.PrepareBuild(var id, long size, var base, long growth) -> {
        writeImageOperation(text, "prepare-build", id);
        text.line("size", size);
        switch (base) {
          case Base.None _ -> {}
          case Base.Image(var other) -> writeSnapshot(text, other);
          case Base.Member(var file, long offset) -> {
            text.line("file", file);
            text.line("offset", offset);
          }
        }
        text.line("growth", growth);
      }
      case PoolRequest.FinishBuild(var id) -> writeImageOperation(text, "finish-build", id);
      case PoolRequest.DiscardBuild(var id) -> writeImageOperation(text, "discard-build", id);
      case PoolRequest.QueryUse(var id) -> writeImageOperation(text, "image-use", id);
      case PoolRequest.QueryChanges(var id, var other, long from) -> {
        writeImageOperation(text, "image-changes", id);
        writeSnapshot(text, other);
        text.line("from", from);
      }
      case PoolRequest.MarkImage(var id, boolean damaged) -> {
        writeImageOperation(text, "mark-image", id);
        text.line("damaged", damaged ? "yes" : "no");
      }
      case PoolRequest.CloneImage(var id, var member, long dataOffset, long from) -> {
        writeImageOperation(text, "clone-image", id);
        text.line("file", member);
        text.line("offset", dataOffset);
        text.line("from", from);
      }
    }
    return text.toString();
  }

  private static void writeImageOperation(
      TextRecordReader.Writer text, String operation, SnapshotId id) {
    text.line("operation", operation);
    writeSnapshot(text, id);
  }

  private static void writeSnapshot(TextRecordReader.Writer text, SnapshotId id) {
    text.line("snapshot", id.volume(), id.name(), id.uuid());
  }

  private static void writeSized(
      TextRecordReader.Writer text, String operation, MemberFileName file, MemberFileSize size) {
    text.line("operation", operation);
    text.line("file", file);
    text.line("size", size.bytes(), size.headBytes(), size.tailBytes());
  }

  public static PoolRequest decodeRequest(String text) {
    return TextRecordReader.read(
        text,
        REQUEST,
        1,
        lines ->
            new PoolRequest(
                UUID.fromString(lines.value("pool")),
                lines.optional(
                    "node",
                    3,
                    words ->
                        new NodeIdentity(
                            UUID.fromString(words.get(0)),
                            node(lines, words.get(1)),
                            amount(lines, words.get(2)))),
                readOperation(lines)));
  }

  private static PoolRequest.Operation readOperation(TextRecordReader lines) {
    return switch (lines.value("operation")) {
      case "status-with-damage" -> new PoolRequest.Status();
      case "combined-checksums" -> new PoolRequest.Supports(ClusterFeature.COMBINED_CHECKSUMS);
      case "recovery" -> new PoolRequest.Supports(ClusterFeature.RECOVERY);
      case "create" -> new PoolRequest.Create(file(lines, "file"), size(lines));
      case "extend" -> new PoolRequest.Extend(file(lines, "file"), size(lines));
      case "rename" -> new PoolRequest.Rename(file(lines, "file"), file(lines, "to"));
      case "removal-ticket" -> new PoolRequest.RemovalTicket();
      case "remove" -> new PoolRequest.Remove(file(lines, "file"), optionalAmount(lines, "ticket"));
      case "fence" -> {
        Map<Integer, Long> departed = new TreeMap<>();
        while (lines.nextKeyIs("departed")) {
          List<String> words = lines.words("departed", 2);
          departed.merge(node(lines, words.get(0)), amount(lines, words.get(1)), Math::max);
        }
        yield new PoolRequest.Fence(departed);
      }
      case "claim" -> new PoolRequest.Claim(lines.value("cluster"));
      case "prepare-image" ->
          new PoolRequest.PrepareImage(
              snapshot(lines),
              file(lines, "file"),
              amount(lines, lines.value("size")),
              (int) lines.number("sector", 512, 1 << 16));
      case "activate-image" ->
          new PoolRequest.ActivateImage(
              snapshot(lines), SnapshotDescription.parseTime(lines.value("time")));
      case "image-progress" -> new PoolRequest.QueryProgress(snapshot(lines));
      case "finish-image" -> new PoolRequest.FinishImage(snapshot(lines));
      case "abandon-image" -> new PoolRequest.AbandonImage(snapshot(lines));
      case "remove-image" ->
          new PoolRequest.RemoveImage(snapshot(lines), optionalAmount(lines, "ticket"));
      case "prepare-build" ->
          new PoolRequest.PrepareBuild(
              snapshot(lines),
              amount(lines, lines.value("size")),
              base(lines),
              lines.number("growth", 0, VolumeLayout.MAX_BYTES));
      case "finish-build" -> new PoolRequest.FinishBuild(snapshot(lines));
      case "discard-build" -> new PoolRequest.DiscardBuild(snapshot(lines));
      case "image-use" -> new PoolRequest.QueryUse(snapshot(lines));
      case "image-changes" ->
          new PoolRequest.QueryChanges(
              snapshot(lines), snapshot(lines), amount(lines, lines.value("from")));
      case "mark-image" ->
          new PoolRequest.MarkImage(
              snapshot(lines), lines.parseFlag(lines.value("damaged"), "yes", "no"));
      case "clone-image" ->
          new PoolRequest.CloneImage(
              snapshot(lines),
              file(lines, "file"),
              amount(lines, lines.value("offset")),
              amount(lines, lines.value("from")));
      default -> throw lines.invalidLine("the operation is not known");
    };
  }

  private static Base base(TextRecordReader lines) {
    if (lines.nextKeyIs("file")) {
      return new Base.Member(
          file(lines, "file"), lines.number("offset", 0, VolumeLayout.MAX_BYTES));
    }
    return lines.nextKeyIs("snapshot") ? new Base.Image(snapshot(lines)) : new Base.None();
  }

  private static SnapshotId snapshot(TextRecordReader lines) {
    return snapshot(lines.words("snapshot", 3));
  }

  private static SnapshotId snapshot(List<String> words) {
    return new SnapshotId(words.get(0), words.get(1), UUID.fromString(words.get(2)));
  }

  private static MemberFileName file(TextRecordReader lines, String key) {
    return MemberFileName.parse(lines.value(key));
  }

  private static MemberFileSize size(TextRecordReader lines) {
    List<String> words = lines.words("size", 3);
    return new MemberFileSize(
        amount(lines, words.get(0)), amount(lines, words.get(1)), amount(lines, words.get(2)));
  }

  private static int node(TextRecordReader lines, String word) {
    return (int) lines.parseNumber(word, 1, MAX_NODE);
  }

  private static long amount(TextRecordReader lines, String word) {
    return lines.parseNumber(word, 0, Long.MAX_VALUE);
  }

  private static OptionalLong optionalAmount(TextRecordReader lines, String key) {
    return lines.nextKeyIs(key)
        ? OptionalLong.of(amount(lines, lines.value(key)))
        : OptionalLong.empty();
  }

  /** Encodes the reply to a successful operation. */
  public static String encodeSuccess(PoolReply reply) {
    var text = new TextRecordReader.Writer(REPLY, 1);
    switch (reply) {
      case PoolReply.Done _ -> {}
      case PoolReply.Status(var status) -> writeStatus(text, status);
      case PoolReply.Progress(var progress) -> {
        text.line("progress", progress.doneBytes(), progress.totalBytes());
        progress.digest().ifPresent(digest -> text.line("digest", digest));
      }
      case PoolReply.Ticket(long ticket) -> text.line("ticket", ticket);
      case PoolReply.Use(boolean isInUse) -> text.line("open", isInUse ? "yes" : "no");
      case PoolReply.Changes(var changes) -> {
        text.line("compared", changes.end());
        changes.ranges().forEach(range -> text.line("changed", range.start(), range.end()));
      }
      case PoolReply.Cloned(long position) -> text.line("cloned", position);
      case PoolReply.Prepared(boolean isReady) -> text.line("prepared", isReady ? "yes" : "no");
    }
    return text.toString();
  }

  private static void writeStatus(TextRecordReader.Writer text, PoolStatus status) {
    PoolSpace space = status.space();
    text.line("sector", status.sectorBytes());
    status.disks().forEach(disk -> text.line("disk", disk));
    text.line(
        "space",
        space.capacityBytes(),
        space.usedBytes(),
        space.memberBytes(),
        space.promisedBytes(),
        space.overcommit());
    for (PoolFile file : status.files()) {
      text.line("file", file.name(), file.sizeBytes(), file.allocatedBytes());
      file.snapshotBytes().ifPresent(bytes -> text.line("next", bytes));
    }
    if (status.reflinks()) {
      text.line("reflinks", "yes");
    }
    for (PoolImage image : status.images()) {
      writeSnapshot(text, image.id());
      text.line("image", image.temporary() ? "temporary" : "finished", image.sizeBytes());
      text.line("path", printable(image.path()));
      image.addedBytes().ifPresent(bytes -> text.line("added", bytes));
      if (image.damaged()) {
        text.line("damaged", "yes");
      }
    }
  }

  /** Encodes the reply to a failed operation. */
  public static String encodeFailure(PoolException failure) {
    var text = new TextRecordReader.Writer(REPLY, 1);
    // Earlier releases do not know MEASURING. The operations that use it never fail with IN_USE.
    text.line(
        "failed",
        failure.reason() == PoolException.Reason.MEASURING
            ? PoolException.Reason.IN_USE
            : failure.reason());
    text.line("message", printable(String.valueOf(failure.getMessage())));
    return text.toString();
  }

  /**
   * Decodes a reply.
   *
   * @param server the name of the server, with which the message of a failure begins
   * @throws PoolException if the reply reports a failure
   */
  public static PoolReply decodeReply(String text, String server) throws PoolException {
    record Reply(Optional<PoolException> failure, PoolReply success) {}
    Reply reply =
        TextRecordReader.read(
            text, REPLY, 1, lines -> new Reply(readFailure(lines, server), readSuccess(lines)));
    if (reply.failure().isPresent()) {
      throw reply.failure().get();
    }
    return reply.success();
  }

  private static Optional<PoolException> readFailure(TextRecordReader lines, String server) {
    return lines.optional(
        "failed",
        1,
        words ->
            new PoolException(
                lines.parseEnum(words.getFirst(), PoolException.Reason.class),
                server + ": " + printable(lines.value("message"))));
  }

  private static PoolReply readSuccess(TextRecordReader lines) {
    if (lines.nextKeyIs("sector")) {
      return new PoolReply.Status(readStatus(lines));
    }
    if (lines.nextKeyIs("progress")) {
      List<String> words = lines.words("progress", 2);
      return new PoolReply.Progress(
          new ImageProgress(
              amount(lines, words.get(0)),
              amount(lines, words.get(1)),
              lines.optional("digest", 1, digest -> printable(digest.getFirst()))));
    }
    if (lines.nextKeyIs("ticket")) {
      return new PoolReply.Ticket(amount(lines, lines.value("ticket")));
    }
    if (lines.nextKeyIs("open")) {
      return new PoolReply.Use(lines.parseFlag(lines.value("open"), "yes", "no"));
    }
    if (lines.nextKeyIs("prepared")) {
      return new PoolReply.Prepared(lines.parseFlag(lines.value("prepared"), "yes", "no"));
    }
    if (lines.nextKeyIs("compared")) {
      long end = amount(lines, lines.value("compared"));
      List<SectorRange> ranges =
          lines.all(
              "changed",
              2,
              words -> new SectorRange(amount(lines, words.get(0)), amount(lines, words.get(1))));
      return new PoolReply.Changes(new ImageChanges(ranges, end));
    }
    return lines.nextKeyIs("cloned")
        ? new PoolReply.Cloned(amount(lines, lines.value("cloned")))
        : new PoolReply.Done();
  }

  private static PoolStatus readStatus(TextRecordReader lines) {
    int sectorBytes = (int) lines.number("sector", 512, 1 << 16);
    List<String> disks = lines.all("disk", 1, words -> printable(words.getFirst()));
    List<String> space = lines.words("space", 5);
    return new PoolStatus(
        sectorBytes,
        disks,
        new PoolSpace(
            amount(lines, space.get(0)),
            amount(lines, space.get(1)),
            amount(lines, space.get(2)),
            amount(lines, space.get(3)),
            Double.parseDouble(space.get(4))),
        lines.all(
            "file",
            3,
            words ->
                new PoolFile(
                    MemberFileName.parse(words.get(0)),
                    amount(lines, words.get(1)),
                    amount(lines, words.get(2)),
                    optionalAmount(lines, "next"))),
        lines.nextKeyIs("reflinks") && lines.parseFlag(lines.value("reflinks"), "yes", "no"),
        lines.all("snapshot", 3, words -> readImage(lines, snapshot(words))));
  }

  private static PoolImage readImage(TextRecordReader lines, SnapshotId id) {
    List<String> words = lines.words("image", 2);
    return new PoolImage(
        id,
        lines.parseFlag(words.get(0), "temporary", "finished"),
        amount(lines, words.get(1)),
        printable(lines.value("path")),
        optionalAmount(lines, "added"),
        lines.nextKeyIs("damaged") && lines.parseFlag(lines.value("damaged"), "yes", "no"));
  }

  private static String printable(String text) {
    return CharMatcher.javaIsoControl()
        .replaceFrom(Ascii.truncate(text, MAX_MESSAGE_CHARS, "..."), '?');
  }
}
