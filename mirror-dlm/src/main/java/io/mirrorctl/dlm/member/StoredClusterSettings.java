package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.util.ArrayList;
import java.util.List;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * The cluster-wide settings. The first node to join stores them, and they apply to all later nodes.
 * See docs/reference/formats.md.
 *
 * @param parameters the parameters that must be equal on all members, by name
 */
record StoredClusterSettings(Heartbeat heartbeat, SortedMap<String, String> parameters) {
  private static final int VERSION = 1;
  private static final String KIND = "mirrorctl-cluster";

  static StoredClusterSettings of(MemberSettings settings) {
    return new StoredClusterSettings(settings.heartbeat(), settings.sharedParameters());
  }

  Bytes encode() {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    text.line("clock-period-millis", heartbeat.clockPeriodMillis());
    text.line("send-multiple", heartbeat.sendMultiple());
    text.line("receive-multiple", heartbeat.receiveMultiple());
    MembershipRecordFormat.writeParameters(text, parameters);
    return Bytes.utf8(text.toString());
  }

  static StoredClusterSettings decode(String path, Bytes data) throws UnreadableRecordException {
    return MembershipRecordFormat.read(path, data, KIND, VERSION, StoredClusterSettings::read);
  }

  private static StoredClusterSettings read(TextRecordReader lines) {
    int period = (int) lines.number("clock-period-millis", 0, Integer.MAX_VALUE);
    int send = (int) lines.number("send-multiple", 0, Integer.MAX_VALUE);
    int receive = (int) lines.number("receive-multiple", 0, Integer.MAX_VALUE);
    return new StoredClusterSettings(
        new Heartbeat(period, send, receive), MembershipRecordFormat.readParameters(lines));
  }

  /**
   * Returns the differences that prevent a node with the given settings from joining this cluster.
   * Each difference is one line that shows both values.
   */
  List<String> mismatches(MemberSettings settings) {
    SortedMap<String, String> own = settings.sharedParameters();
    SortedMap<String, String> all = new TreeMap<>(parameters);
    all.putAll(own);
    List<String> found = new ArrayList<>();
    for (String key : all.keySet()) {
      String here = displayValue(own, key);
      String there = displayValue(parameters, key);
      if (!here.equals(there)) {
        found.add("%s: this node has %s, the cluster has %s".formatted(key, here, there));
      }
    }
    return found;
  }

  private static String displayValue(SortedMap<String, String> from, String key) {
    return from.containsKey(key) ? "\"" + from.get(key) + "\"" : "none";
  }
}
