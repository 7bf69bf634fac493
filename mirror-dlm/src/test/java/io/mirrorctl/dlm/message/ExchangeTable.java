package io.mirrorctl.dlm.message;

import com.google.common.base.Splitter;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/**
 * A table of the lock modes after each step of a message exchange, as the documentation shows them.
 */
record ExchangeTable(List<Row> rows) {
  /** The modes of the sender's three locks and the receiver's two locks. */
  record Row(String token, String message, String ack, String received, String answered) {}

  /** Returns the table for the production exchange. */
  static ExchangeTable ofProduct() {
    return read(Path.of("../docs/protocols/messages.md"), "## The exchange");
  }

  /** Returns the table for {@link SharedAckExchange}. */
  static ExchangeTable withOneAck() {
    return read(
        Path.of("src/test/resources/exchange-with-one-ack.md"), "# The exchange with one ack");
  }

  /** Reads the table below the given heading. */
  private static ExchangeTable read(Path document, String heading) {
    try {
      var lines = Files.readAllLines(document);
      return new ExchangeTable(
          lines.stream()
              .skip(lines.indexOf(heading) + 1L)
              .takeWhile(line -> !line.startsWith("## "))
              .filter(line -> line.matches("\\| \\d \\| [SR]? ?\\|.*"))
              .map(line -> Splitter.on('|').trimResults().splitToList(line))
              .filter(cells -> cells.size() == 10)
              .map(cells ->
                  new Row(cells.get(4), cells.get(5), cells.get(6), cells.get(7), cells.get(8)))
              .toList());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
