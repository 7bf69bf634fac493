package io.mirrorctl.ha;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import java.util.Optional;

/**
 * Compares the responses that heads give to initiators about their LUN. For the same version of the
 * LUN record and the same set of heads, all responses must be byte-identical, except for the data
 * about the queried port.
 */
final class HeadResponseChecker {
  private static final String IDENTIFICATION = "INQUIRY, page 83";

  /** The commands that return data, by name. */
  private static final ImmutableMap<String, String> QUERIES =
      ImmutableMap.<String, String>builder()
          .put("INQUIRY", "12 00 00 1000 00")
          .put("INQUIRY, page 80", "12 01 80 1000 00")
          .put(IDENTIFICATION, "12 01 83 1000 00")
          .put("INQUIRY, page 88", "12 01 88 1000 00")
          .put("INQUIRY, page b0", "12 01 b0 1000 00")
          .put("INQUIRY, page b2", "12 01 b2 1000 00")
          .put("READ CAPACITY(10)", "25 00 00000000 0000 00 00")
          .put("READ CAPACITY(16)", "9e 10 0000000000000000 00000020 00 00")
          .put("MODE SENSE", "5a 00 3f 00 000000 1000 00")
          .put("MODE SENSE, saved", "5a 00 ff 00 000000 1000 00")
          .put("REPORT TARGET PORT GROUPS", "a3 2a 00000000 00001000 00 00")
          .put("READ KEYS", "5e 00 0000000000 1000 00")
          .put("READ RESERVATION", "5e 01 0000000000 1000 00")
          .put("READ FULL STATUS", "5e 03 0000000000 1000 00")
          .build();

  /** The association bits of a designator, and their value for the queried port. */
  private static final int ASSOCIATION = 0x30;

  private static final int OF_PORT = 0x10;

  /**
   * The inputs on which a response may depend.
   *
   * @param version the version of the record
   * @param heads the set of heads, as known to the responding head
   */
  private record Case(String question, long version, Object heads) {}

  private record Response(SimulatedHead from, String bytes) {}

  private final Map<Case, Response> known = new HashMap<>();
  private long sessions;
  private int compared;

  /**
   * Discards all recorded responses, because the record has been recreated and its versions repeat.
   */
  void forget() {
    known.clear();
  }

  /** Returns the number of responses that were compared with another head's response. */
  int compared() {
    return compared;
  }

  /**
   * Queries a head on one of its threads, and describes any response that differs from another
   * head's.
   */
  Optional<String> differences(SimulatedHead head) {
    var port = new InitiatorPort("iqn.2026-01.test:asker", ++sessions);
    try (Nexus nexus = head.unit.target().connect(port, head.number)) {
      for (Map.Entry<String, String> question : QUERIES.entrySet()) {
        var before = new Case(question.getKey(), version(head), head.unit.view());
        ScsiResult result = SimulatedHosts.ask(nexus, question.getValue());
        var after = new Case(question.getKey(), version(head), head.unit.view());
        if (result.status() == ScsiStatus.GOOD && before.equals(after) && head.gates.hasLease()) {
          var answer = new Response(head, text(question.getKey(), result.data()));
          Response first = known.putIfAbsent(before, answer);
          if (first != null && !first.from.equals(head)) {
            compared++;
            if (!first.bytes.equals(answer.bytes)) {
              return Optional.of(
                  "by version %d %s answers %s with %s, and %s with %s"
                      .formatted(
                          before.version,
                          first.from,
                          before.question,
                          first.bytes,
                          head,
                          answer.bytes));
            }
          }
        }
      }
    }
    return Optional.empty();
  }

  private static long version(SimulatedHead head) {
    return head.state.record().version();
  }

  private static String text(String question, ByteBuffer data) {
    byte[] bytes = new byte[data.remaining()];
    data.duplicate().get(bytes);
    return HexFormat.of().formatHex(question.equals(IDENTIFICATION) ? withoutPort(bytes) : bytes);
  }

  /** Returns the identification page without the designators of the queried port. */
  private static byte[] withoutPort(byte[] page) {
    var rest = new ByteArrayOutputStream();
    int left = 0;
    for (int at = 4; at < page.length; at += 4 + page[at + 3]) {
      if ((page[at + 1] & ASSOCIATION) == OF_PORT) {
        left++;
      } else {
        rest.write(page, at, 4 + page[at + 3]);
      }
    }
    checkState(left == 3 && rest.size() > 0, "%s designators of the port", left);
    return rest.toByteArray();
  }
}
