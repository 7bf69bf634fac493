package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CharsetDecoder;
import java.nio.charset.CoderResult;
import java.nio.charset.CodingErrorAction;
import java.nio.charset.StandardCharsets;

/**
 * A lossless encoder and decoder for text in a fixed-width field that is padded with NULs. The text
 * is UTF-8. An invalid byte is decoded as the lone surrogate U+DC00 + byte, which valid UTF-8 never
 * produces.
 */
final class FixedWidthTextCodec {
  private static final int ESCAPE = 0xDC00;

  private FixedWidthTextCodec() {}

  static String get(ByteBuffer buffer, int offset, int width) {
    int length = width;
    while (length > 0 && buffer.get(offset + length - 1) == 0) {
      length--;
    }
    ByteBuffer bytes = buffer.slice(offset, length);
    CharBuffer text = CharBuffer.allocate(length);
    CharsetDecoder decoder =
        StandardCharsets.UTF_8
            .newDecoder()
            .onMalformedInput(CodingErrorAction.REPORT)
            .onUnmappableCharacter(CodingErrorAction.REPORT);
    while (true) {
      CoderResult result = decoder.decode(bytes, text, true);
      if (!result.isError()) {
        return text.flip().toString();
      }
      for (int i = 0; i < result.length(); i++) {
        text.put((char) (ESCAPE | (bytes.get() & 0xFF)));
      }
      decoder.reset();
    }
  }

  static void put(ByteBuffer buffer, int offset, int width, String text) {
    byte[] bytes = bytesOf(text);
    checkArgument(bytes.length <= width, "\"%s\" is longer than %s bytes", text, width);
    buffer.put(offset, bytes);
    for (int i = bytes.length; i < width; i++) {
      buffer.put(offset + i, (byte) 0);
    }
  }

  /**
   * Returns the bytes that represent the text on disk. These bytes must fit into the fixed-width
   * field.
   */
  static byte[] bytesOf(String text) {
    var out = new ByteArrayOutputStream(text.length());
    for (int i = 0; i < text.length(); ) {
      int point = text.codePointAt(i);
      i += Character.charCount(point);
      if (point >= Character.MIN_SURROGATE && point <= Character.MAX_SURROGATE) {
        checkArgument(
            point >= ESCAPE + 0x80 && point <= ESCAPE + 0xFF,
            "the text contains an unpaired surrogate, U+%s",
            Integer.toHexString(point));
        out.write(point & 0xFF);
      } else {
        out.writeBytes(Character.toString(point).getBytes(StandardCharsets.UTF_8));
      }
    }
    return out.toByteArray();
  }
}
