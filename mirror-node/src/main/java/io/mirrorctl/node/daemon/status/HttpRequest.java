package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.US_ASCII;

import com.google.common.net.HostAndPort;
import com.google.common.net.InetAddresses;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.stream.Collectors;

/**
 * The parts of an HTTP request that this server uses.
 *
 * @param accept the value of the Accept header; empty if there is none
 * @param host the value of the Host header; empty if there is none
 */
record HttpRequest(String method, String path, String accept, String host) {
  /** The maximum size of a request, including its header. */
  static final int MAX_BYTES = 16 << 10;

  /** Thrown if the request is not valid HTTP or is too large. */
  static final class MalformedRequestException extends Exception {
    private static final long serialVersionUID = 1L;

    MalformedRequestException(String message) {
      super(message);
    }
  }

  /**
   * Reads a request up to the end of its header.
   *
   * @throws IOException if the client disconnects before the header is complete
   */
  static HttpRequest read(InputStream in) throws IOException, MalformedRequestException {
    byte[] head = new byte[MAX_BYTES];
    int length = 0;
    while (!hasCompleteHeader(head, length)) {
      if (length == MAX_BYTES) {
        throw new MalformedRequestException(
            "a request must not exceed %d bytes".formatted(MAX_BYTES));
      }
      int count = in.read(head, length, MAX_BYTES - length);
      if (count < 0) {
        throw new IOException("the client disconnected before sending a complete request");
      }
      length += count;
    }
    return parse(new String(head, 0, length, US_ASCII));
  }

  /** Returns whether the data contains the empty line that ends the header. */
  private static boolean hasCompleteHeader(byte[] head, int length) {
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

  private static HttpRequest parse(String head) throws MalformedRequestException {
    String[] words = head.lines().findFirst().orElse("").split(" ", -1);
    if (words.length != 3 || words[0].isEmpty() || !words[2].startsWith("HTTP/1.")) {
      throw new MalformedRequestException("not a valid HTTP/1.1 request");
    }
    try {
      String path = new URI(words[1]).getPath();
      return new HttpRequest(
          words[0], path == null ? "" : path, header(head, "Accept:"), header(head, "Host:"));
    } catch (URISyntaxException e) {
      throw new MalformedRequestException("invalid request path");
    }
  }

  private static String header(String head, String prefix) {
    return head.lines()
        .filter(line -> line.regionMatches(true, 0, prefix, 0, prefix.length()))
        .map(line -> line.substring(prefix.length()).trim())
        .collect(Collectors.joining(","));
  }

  /** Returns whether the client accepts HTML. */
  boolean acceptsHtml() {
    return accept.contains("text/html") || accept.contains("*/*");
  }

  /**
   * Returns whether the request is addressed to an IP address, to {@code localhost} or to the given
   * name. Browsers always send the Host header, so a request without one passes too.
   */
  boolean isAddressedTo(String name) {
    try {
      String target = HostAndPort.fromString(host).getHost();
      return host.isEmpty()
          || InetAddresses.isInetAddress(target)
          || target.equalsIgnoreCase("localhost")
          || target.equalsIgnoreCase(name);
    } catch (IllegalArgumentException e) {
      return false;
    }
  }
}
