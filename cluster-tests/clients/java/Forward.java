// Forwards its argument, or as a Lambda handler each message, to a queue and a topic; see python/pod_suite.py.

import com.amazonaws.services.lambda.runtime.Context;
import com.amazonaws.services.lambda.runtime.RequestHandler;
import com.amazonaws.services.lambda.runtime.events.SQSBatchResponse;
import com.amazonaws.services.lambda.runtime.events.SQSBatchResponse.BatchItemFailure;
import com.amazonaws.services.lambda.runtime.events.SQSEvent;
import java.util.ArrayList;
import software.amazon.awssdk.services.sns.SnsClient;
import software.amazon.awssdk.services.sqs.SqsClient;

public class Forward implements RequestHandler<SQSEvent, SQSBatchResponse> {
    static final SqsClient sqs = SqsClient.create();
    static final SnsClient sns = SnsClient.create();

    static void forward(String body) {
        String url = sqs.getQueueUrl(request -> request.queueName(System.getenv("OUTPUT_QUEUE"))).queueUrl();
        sqs.sendMessage(request -> request.queueUrl(url).messageBody(body));
        sns.publish(request -> request.topicArn(System.getenv("OUTPUT_TOPIC")).message(body));
    }

    @Override
    public SQSBatchResponse handleRequest(SQSEvent event, Context context) {
        var failures = new ArrayList<BatchItemFailure>();
        for (var message : event.getRecords()) {
            switch (message.getBody()) {
                case "throw" -> throw new IllegalStateException("thrown");
                case "fail" -> failures.add(new BatchItemFailure(message.getMessageId()));
                default -> forward(message.getBody());
            }
        }
        return new SQSBatchResponse(failures);
    }

    public static void main(String[] arguments) {
        forward(arguments[0]);
    }
}
