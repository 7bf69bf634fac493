package io.mirrorctl.iscsi;

import com.google.common.base.Ascii;
import com.google.common.net.InetAddresses;
import io.mirrorctl.iscsi.IscsiTargetLookup.Offer;
import io.mirrorctl.iscsi.IscsiTargetLookup.PortalAddress;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextInput;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextOutput;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Optional;

/**
 * The handler for the text requests of one connection after its login. An initiator sends a text
 * request to list the targets, or to change the amount of data that it accepts per PDU.
 *
 * <p>Threading: used by one thread.
 */
final class TextRequestHandler {
  private final IscsiTargetLookup targets;
  private final LoginParameters parameters;
  private final InetSocketAddress localAddress;

  private int segmentToInitiator;
  private int tag = PduConstants.NO_TAG;
  private TextInput input = new TextInput();
  private TextOutput output = new TextOutput();

  /**
   * The content of a text response.
   *
   * @param isFinal the F bit
   * @param continues the C bit
   * @param tag the target transfer tag
   * @param text the data, without padding
   */
  record TextResponse(boolean isFinal, boolean continues, int tag, ByteBuffer text) {}

  /**
   * Creates the handler after a login.
   *
   * @param localAddress the local address of the connection
   */
  TextRequestHandler(
      IscsiTargetLookup targets, LoginParameters parameters, InetSocketAddress localAddress) {
    this.targets = targets;
    this.parameters = parameters;
    this.localAddress = localAddress;
    this.segmentToInitiator = parameters.segmentToInitiator();
  }

  /**
   * Returns the maximum number of data bytes that the initiator accepts in one PDU. If a text
   * request changes the limit, the new limit takes effect immediately, starting with the response
   * to that request.
   */
  int segmentToInitiator() {
    return segmentToInitiator;
  }

  /**
   * Returns the response to a request.
   *
   * @param tag the target transfer tag of the request
   * @throws TextInput.MalformedException if the request must be rejected; any partial exchange is
   *     discarded
   */
  TextResponse handle(boolean isFinal, boolean continues, int tag, ByteBuffer text)
      throws TextInput.MalformedException {
    if (tag == PduConstants.NO_TAG) { // This starts a new exchange and discards any previous one.
      input = new TextInput();
      output = new TextOutput();
    } else if (tag != this.tag) {
      throw new TextInput.MalformedException(
          "no text exchange is in progress with target transfer tag " + tag);
    }
    this.tag = PduConstants.NO_TAG;
    if (output.isEmpty()) {
      Optional<Map<String, String>> keys = input.add(text, continues);
      for (var pair : keys.orElse(Map.of()).entrySet()) {
        processKey(pair.getKey(), pair.getValue());
      }
    } else if (text.hasRemaining() || continues) {
      throw new TextInput.MalformedException(
          "the initiator sent text before the response was complete");
    }
    ByteBuffer next = output.next(segmentToInitiator);
    boolean more = !output.isEmpty();
    boolean ends = isFinal && !continues && !more;
    if (!ends) {
      this.tag = 1;
    }
    return new TextResponse(ends, more, this.tag, next);
  }

  private void processKey(String key, String value) throws TextInput.MalformedException {
    switch (key) {
      case "SendTargets" -> sendTargets(value);
      case IscsiOperationalParameters.MAX_SEGMENT_KEY ->
          segmentToInitiator = IscsiOperationalParameters.parseSegmentLength(value);
      default -> output.put(key, IscsiOperationalParameters.outOfStageResponse(key, value));
    }
  }

  /**
   * Lists the targets. A discovery session may request all targets or a single target. A normal
   * session can request only its own target, by sending either the target's name or an empty name.
   */
  private void sendTargets(String requested) {
    boolean all = requested.equals("All");
    if (all && !parameters.isDiscovery()) {
      output.put("SendTargets", IscsiOperationalParameters.REJECT);
      return;
    }
    String name =
        requested.isEmpty() ? parameters.target().orElse("") : Ascii.toLowerCase(requested);
    targets.offersFor(parameters.initiator().name()).stream()
        .filter(offer -> all || offer.target().equals(name))
        .filter(offer -> parameters.isDiscovery() || parameters.target().equals(Optional.of(name)))
        .forEach(this::writeTarget);
  }

  private void writeTarget(Offer offer) {
    output.put("TargetName", offer.target());
    for (PortalAddress portal : offer.portals()) {
      output.put("TargetAddress", "%s,%d".formatted(address(portal), portal.group()));
    }
  }

  private String address(PortalAddress portal) {
    if (!portal.address().startsWith(":")) {
      return portal.address();
    }
    // Remove the zone after the percent sign, which names a local interface and is meaningless to
    // other hosts.
    String host = InetAddresses.toUriString(localAddress.getAddress()).replaceFirst("%[^]]*", "");
    return host + portal.address();
  }
}
