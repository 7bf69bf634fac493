package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;

/**
 * The stored setting that determines whether all nodes wait for a fence agent before they declare a
 * node dead. See docs/reference/formats.md. A cluster without this record does not require fencing.
 */
record FencingPolicyRecord(boolean required) {
  private static final int VERSION = 1;
  private static final String KIND = "mirrorctl-fencing";

  Bytes encode() {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    text.line("required", required ? "yes" : "no");
    return Bytes.utf8(text.toString());
  }

  static FencingPolicyRecord decode(String path, Bytes data) throws UnreadableRecordException {
    return MembershipRecordFormat.read(path, data, KIND, VERSION, FencingPolicyRecord::read);
  }

  private static FencingPolicyRecord read(TextRecordReader lines) {
    return new FencingPolicyRecord(lines.parseFlag(lines.value("required"), "yes", "no"));
  }
}
