package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.stream.Collectors;

/**
 * What an HTTP client asks for, as far as it matters here.
 *
 * @param accept the kinds of answers that it says it takes; empty if it does not say
 */
record HttpRequest(String method, String path, String accept) {
  /** With its header. */
  static final int LONGEST = 16 << 10;

  private static final String ACCEPT = "Accept:";

  /** The client does not speak HTTP, or asks for too much. */
  static final class Malformed extends Exception {
    private static final long serialVersionUID = 1L;

    Malformed(String message) {
      super(message);
    }
  }

  /**
   * Reads a request up to the end of its header.
   *
   * @throws IOException if the client has gone before
   */
  static HttpRequest read(InputStream in) throws IOException, Malformed {
    byte[] head = new byte[LONGEST];
    int length = 0;
    while (!isWhole(head, length)) {
      if (length == LONGEST) {
        throw new Malformed("a request has at most %d bytes here".formatted(LONGEST));
      }
      int count = in.read(head, length, LONGEST - length);
      if (count < 0) {
        throw new IOException("the client went away without a whole request");
      }
      length += count;
    }
    return parse(new String(head, 0, length, US_ASCII));
  }

  /** Whether there is an empty line. */
  private static boolean isWhole(byte[] head, int length) {
    int lineLength = 1;
    for (int i = 0; i < length; i++) {
      if (head[i] == '\n') {
        if (lineLength == 0) {
          return true;
        }
        lineLength = 0;
      } else if (head[i] != '\r') {
        lineLength++;
      }
    }
    return false;
  }

  private static HttpRequest parse(String head) throws Malformed {
    String[] words = head.lines().findFirst().orElse("").split(" ", -1);
    if (words.length != 3 || words[0].isEmpty() || !words[2].startsWith("HTTP/1.")) {
      throw new Malformed("this is no request of HTTP/1.1");
    }
    try {
      String path = new URI(words[1]).getPath();
      return new HttpRequest(words[0], path == null ? "" : path, accept(head));
    } catch (URISyntaxException e) {
      throw new Malformed("this is no path");
    }
  }

  private static String accept(String head) {
    return head.lines()
        .filter(line -> line.regionMatches(true, 0, ACCEPT, 0, ACCEPT.length()))
        .map(line -> line.substring(ACCEPT.length()).trim())
        .collect(Collectors.joining(","));
  }

  /** Whether it says that it takes a page for people. */
  boolean takesHtml() {
    return accept.contains("text/html") || accept.contains("*/*");
  }
}
