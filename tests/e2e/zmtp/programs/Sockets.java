// Operates sockets of JeroMQ, by the commands that tests/e2e/zmtp/zmtp_peers.py describes.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import org.zeromq.ZMQ;

public class Sockets {
  public static void main(String[] arguments) throws Exception {
    ZMQ.Context context = ZMQ.context(1);
    Map<String, ZMQ.Socket> sockets = new HashMap<>();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split(",", -1);
      byte[][] frames = new byte[words.length - 2][];
      for (int i = 0; i < frames.length; ++i) frames[i] = Base64.getDecoder().decode(words[i + 2]);
      ZMQ.Socket socket = sockets.get(words[1]);
      StringBuilder response = new StringBuilder("ok");
      switch (words[0]) {
        case "open" -> {
          socket = context.socket(ZMQ.class.getField(new String(frames[0])).getInt(null));
          socket.setLinger(0);
          socket.connect(new String(frames[1]));
          sockets.put(words[1], socket);
        }
        case "send" -> {
          for (int i = 0; i < frames.length; ++i) socket.send(frames[i], i + 1 < frames.length ? ZMQ.SNDMORE : 0);
        }
        case "receive" -> {
          do {
            response.append(',').append(Base64.getEncoder().encodeToString(socket.recv()));
          } while (socket.hasReceiveMore());
        }
        case "subscribe" -> socket.subscribe(frames[0]);
        case "unsubscribe" -> socket.unsubscribe(frames[0]);
        default -> socket.close();
      }
      System.out.println(response);
    }
    System.exit(0);
  }
}
