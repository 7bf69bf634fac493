package io.mirrorctl.node.daemon.inventory;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import com.google.common.base.CharMatcher;
import com.google.common.io.BaseEncoding;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.ArrayNameValidator;
import java.io.IOException;
import java.util.List;
import java.util.UUID;
import java.util.regex.Pattern;

/**
 * The secret with which a replica reaches its source. Its components are the keys of the stored
 * form, so none may be renamed. The constructor treats them as hostile.
 *
 * @param site the name of the source's cluster or host
 * @param addresses the nodes, as {@code HOST:PORT}
 * @param authorities the authorities of the nodes, in PEM format
 * @param identity the replica's private key and certificate, in PEM format
 */
public record ReplicaGrant(
    String site,
    String volume,
    UUID array,
    List<String> addresses,
    String authorities,
    String identity) {

  public static final int MAX_LENGTH = 64 << 10;
  static final int MAX_ADDRESSES = 16;

  private static final String PREFIX = "mirrorctl-grant:";
  private static final Pattern SITE = Pattern.compile("[A-Za-z0-9._:-]{1,255}");
  private static final Pattern ADDRESS = Pattern.compile("[A-Za-z0-9._:\\[\\]-]{1,300}");

  public ReplicaGrant {
    checkArgument(SITE.matcher(site).matches(), "invalid site");
    ArrayNameValidator.check(volume);
    requireNonNull(array);
    checkArgument(!addresses.isEmpty(), "a grant needs an address");
    checkAddresses(addresses);
    addresses = List.copyOf(addresses);
    requireNonNull(authorities);
    requireNonNull(identity);
  }

  static void checkAddresses(List<String> addresses) {
    checkArgument(
        addresses.size() <= MAX_ADDRESSES, "a grant can have up to %s addresses", MAX_ADDRESSES);
    for (String address : addresses) {
      checkArgument(
          ADDRESS.matcher(address).matches()
              && Endpoint.parse(address) instanceof Endpoint.Tcp(String _, int port)
              && port > 0,
          "%s is not an address of the form HOST:PORT",
          address);
    }
  }

  /** Returns one line of text. */
  public String encode() {
    return PREFIX
        + BaseEncoding.base64Url().encode(VersionedJsonCodec.encode(this).getBytes(UTF_8));
  }

  /** Decodes a text that may have been wrapped, or may follow the banner of a login. */
  public static ReplicaGrant decode(String text) throws IOException {
    int start = text.indexOf(PREFIX);
    if (start < 0 || text.length() > MAX_LENGTH) {
      throw ArrayException.failed(
          "the input is not a grant; create one at the source with mirrorctl replicate VOLUME --grant");
    }
    try {
      String encoded = CharMatcher.whitespace().removeFrom(text.substring(start + PREFIX.length()));
      return VersionedJsonCodec.decode(
          new String(BaseEncoding.base64Url().decode(encoded), UTF_8), ReplicaGrant.class);
    } catch (IOException | IllegalArgumentException _) {
      // The cause could quote the secret.
      throw ArrayException.failed(
          "the grant is damaged, incomplete, or from a later release; copy it again, or create a new one at the source");
    }
  }

  @Override
  public String toString() {
    return "the grant of %s in %s".formatted(volume, site);
  }
}
