package io.mirrorctl.core;

import java.nio.ByteBuffer;
import java.util.HexFormat;
import org.assertj.core.api.Assertions;
import org.assertj.core.presentation.StandardRepresentation;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Prints bytes in assertion failures as runs of equal values, such as {@code bytes[4096: 512×01
 * 3584×00]}. JUnit loads this extension automatically in all modules.
 */
public final class RunLengthByteFormatter extends StandardRepresentation
    implements BeforeAllCallback {
  private static final int MAX_RUNS = 32;

  @Override
  public void beforeAll(ExtensionContext context) {
    Assertions.useRepresentation(this);
  }

  @Override
  public String toStringOf(@Nullable Object object) {
    return switch (object) {
      case byte[] bytes -> print(ByteBuffer.wrap(bytes));
      case ByteBuffer buffer -> print(buffer.duplicate());
      case null, default -> super.toStringOf(object);
    };
  }

  private static String print(ByteBuffer bytes) {
    var text = new StringBuilder("bytes[").append(bytes.remaining()).append(':');
    for (int runs = 0; bytes.hasRemaining(); runs++) {
      if (runs == MAX_RUNS) {
        return text.append(" ...]").toString();
      }
      byte value = bytes.get();
      int length = 1;
      while (bytes.hasRemaining() && bytes.get(bytes.position()) == value) {
        bytes.get();
        length++;
      }
      text.append(' ').append(length == 1 ? "" : length + "×");
      HexFormat.of().toHexDigits(text, value);
    }
    return text.append(']').toString();
  }
}
